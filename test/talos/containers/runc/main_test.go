package main

import (
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/stretchr/testify/assert"
)

func privileged(namespaces ...specs.LinuxNamespace) *specs.Spec {
	return &specs.Spec{
		Process: &specs.Process{OOMScoreAdj: new(-999)},
		Linux:   &specs.Linux{Namespaces: namespaces},
		Mounts: []specs.Mount{
			{Type: "proc", Source: "proc", Destination: "/proc"},
			{Type: "sysfs", Source: "sysfs", Destination: "/sys", Options: []string{"rw"}},
			{Type: "bind", Source: "/sys/fs/cgroup", Destination: "/sys/fs/cgroup", Options: []string{"bind", "rw"}},
			{Type: "bind", Source: "/run", Destination: "/var/run"},
		},
	}
}

func TestPrivilegedPodCannotWriteKernelParameters(t *testing.T) {
	spec := privileged(specs.LinuxNamespace{Type: specs.PIDNamespace})
	confine(spec)
	assert.Nil(t, spec.Process.OOMScoreAdj)
	assert.Equal(t, []string{"/proc/sys", "/proc/sysrq-trigger"}, spec.Linux.ReadonlyPaths)
	assert.Equal(t, []string{"rw", "ro"}, spec.Mounts[1].Options)
}

func TestKubeletGetsTheCopiesOfTheMachine(t *testing.T) {
	spec := privileged(specs.LinuxNamespace{Type: specs.MountNamespace})
	confine(spec)
	assert.Nil(t, spec.Process.OOMScoreAdj)
	assert.Equal(t, []specs.Mount{
		{Type: "bind", Source: "/proc", Destination: "/proc", Options: []string{"rbind", "rslave"}},
		{Type: "bind", Source: "/sys", Destination: "/sys", Options: []string{"ro", "rbind", "rslave"}},
		{Type: "bind", Source: "/run", Destination: "/var/run"},
	}, spec.Mounts)
}
