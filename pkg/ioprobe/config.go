// Package ioprobe checks whether the devices of the IOModules in its config file are connected, and serves the result over mutual TLS
// (requirements P-06, P-11). Data flows config → supervisor → state → API. It uses neither Controllers nor the API server.
package ioprobe

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
)

// Config is one version of the config file.
type Config struct {
	// Hash is the SHA-256 of the file in hexadecimal.
	Hash    string
	Modules []device.Module
	// Unnamed is the number of entries without a name. They are skipped.
	Unnamed int
}

// ParseConfig reads a config file, which is a configfile.Probe. The error concerns the whole file. An error of one entry is in its Module.
func ParseConfig(data []byte) (*Config, error) {
	var file configfile.Probe
	if err := device.Decode(data, &file); err != nil {
		return nil, fmt.Errorf("config file: %w", err)
	}
	if file.Modules == nil {
		return nil, errors.New(`config file: "modules" is missing; without modules, write "modules": []`)
	}
	sum := sha256.Sum256(data)
	c := &Config{Hash: hex.EncodeToString(sum[:])}
	profiles := device.ParseProfiles(file.Profiles)
	index := map[string]int{}
	for _, raw := range file.Modules {
		m := device.ParseModule(raw, profiles)
		if m.Name == "" {
			c.Unnamed++
			continue
		}
		if i, ok := index[m.Name]; ok {
			c.Modules[i].MarkDuplicate(m)
			continue
		}
		index[m.Name] = len(c.Modules)
		c.Modules = append(c.Modules, m)
	}
	return c, nil
}
