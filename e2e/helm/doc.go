// Package helm installs, upgrades and uninstalls the Helm chart with the real Helm, on a real API
// server and controller manager. No container runs: the test marks the pods as ready.
package helm
