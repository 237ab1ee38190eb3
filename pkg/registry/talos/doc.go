// Package talos stores TalosClusters and TalosMachines, and serves their subresources. The files of a kind begin with its name.
//
// Four strategies share the store of TalosMachines: the main resource, status, approval and endpoint. Each writes only its own fields. The
// other subresources do not write the spec: config returns the machine's configuration; reboot, reset and replace request an operation;
// consent accepts its effects.
package talos
