// Package deploy contains the manifests of an installation.
package deploy

import "embed"

// Files has the base directory and the volume in a directory on one node.
//
//go:embed base/*.yaml local-volume.yaml
var Files embed.FS
