// Package config reads the config file of a Unit's runtime: its IOModules, its tags and its hold plan (requirements P-14, S-16).
package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Config is one version of the config file. It does not change after Parse.
type Config struct {
	// File is the content of the file, and Hash its SHA-256 in hexadecimal.
	File []byte
	Hash string
	Unit configfile.Unit
	// Modules are the devices by name.
	Modules map[string]Module
	// Tags are sorted by ControlModule and name.
	Tags []*Tag
	// Outputs are the tags with a safe value, in the order in which HOLD writes them. HoldPlan is the digest of their plan.
	Outputs  []*Tag
	HoldPlan string
	// Logic has the interlocks, completeWhen and the sequences. References are its uses of tags.
	Logic      plantconfig.Logic
	References []plantconfig.Reference
	// Operands are the parameters and limit tags of the references.
	Operands []plantconfig.Operand
	// NotUnderstood is the error of the first part that this version cannot decode, or nil.
	NotUnderstood error
	// Published are the tags whose values are published as metrics. Unpublished is the number of selected tags beyond the limit.
	Published   []runtimeapi.TagKey
	Unpublished int
	// KeyValues are the tags that describe the Unit best.
	KeyValues []runtimeapi.TagKey
}

// Tag returns a tag, or nil.
func (c *Config) Tag(key runtimeapi.TagKey) *Tag {
	i, exists := slices.BinarySearchFunc(c.Tags, key, func(t *Tag, key runtimeapi.TagKey) int { return t.Compare(key) })
	if !exists {
		return nil
	}
	return c.Tags[i]
}

// DescribeStep describes a step with the texts of its values, such as "write 2 (Start) to plc/command".
func (c *Config) DescribeStep(step *v1alpha1.Step) string {
	label := func(tag, value string) string {
		if t := c.Tag(runtimeapi.ParseTagKey(tag)); t != nil && t.TextFor(value) != "" {
			return value + " (" + t.TextFor(value) + ")"
		}
		return value
	}
	labeled := step.DeepCopy()
	if write := labeled.Write; write != nil {
		write.Value = label(write.Tag, write.Value)
	}
	if until := labeled.Until; until != nil {
		for i, value := range until.In {
			until.In[i] = label(until.Tag, value)
		}
	}
	return labeled.Describe()
}

// CheckReplaces returns an error if c is not understood, or if it still declares an output of previous but cannot write it.
func (c *Config) CheckReplaces(previous *Config) error {
	if c.NotUnderstood != nil {
		return c.NotUnderstood
	}
	for _, t := range c.Outputs {
		old := previous.Tag(t.TagKey)
		wasOutput := old != nil && old.SafeValue != nil
		wasWritable := wasOutput && previous.problemOf(old) == ""
		if wasWritable && c.problemOf(t) != "" {
			return fmt.Errorf("tag %s: %s", t.Path(), c.problemOf(t))
		}
	}
	return nil
}

// problemOf returns why a tag or its IOModule cannot be used, or "".
func (c *Config) problemOf(t *Tag) string {
	if err := c.Module(t.IOModule).Err; err != nil {
		return driver.CauseOf(err)
	}
	return t.Problem
}

// Module returns an IOModule. If it does not exist, its Err is set.
func (c *Config) Module(name string) Module {
	m, exists := c.Modules[name]
	if !exists {
		m.Err = driver.ConfigurationError("IOModule %q does not exist in the runtime's configuration", name)
	}
	return m
}

// Module is a device.
type Module struct {
	device.Module
	// Shared IOModules are used through their probe, because the device accepts fewer connections than it has clients.
	Shared bool
	// Probe is the host:port of the IOModule's probe, or empty if it is not known.
	Probe string
	// OutOfServiceUntil is when the device is in service again, or zero.
	OutOfServiceUntil time.Time
	// MonitorOnly is true if the Unit does not require the device.
	MonitorOnly bool
}

// SameConnection reports whether two entries use the same connection to the same device.
func (m Module) SameConnection(o Module) bool {
	return m.Shared == o.Shared && m.Same(o.Module)
}

// SameValues reports whether values of one entry are still valid for the other.
func (m Module) SameValues(o Module) bool {
	return m.SameDevice(o.Module) && protocol.SettingsOf(&m.Spec).Layout.WordOrder == protocol.SettingsOf(&o.Spec).Layout.WordOrder
}

// SameWrites reports whether both entries send the same requests for a write.
func (m Module) SameWrites(o Module) bool {
	return probeapi.DeviceOf(&m.Spec) == probeapi.DeviceOf(&o.Spec)
}

// OtherPath returns the entry for the other path to the device: the runtime's own connection for a shared IOModule, the probe for all
// others.
func (m Module) OtherPath() (other Module, exists bool) {
	exists = m.Shared || m.Probe != ""
	m.Shared = !m.Shared
	return m, exists
}
