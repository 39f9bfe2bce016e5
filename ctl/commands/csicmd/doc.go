// Package csicmd has the commands of the CSI driver: csi serve and csi launcher.
package csicmd
