apiVersion: v2
name: strake
description: A distributed block service and file system for GPU clusters, with its CSI driver and node agent
type: application
version: 0.7.0
appVersion: 0.7.0
keywords: [storage, csi, gpu]
