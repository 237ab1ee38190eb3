package main

import (
	"fmt"
	"slices"
	"strings"
)

// allPlatforms are the platforms of a complete release. Each gets the plugin. Linux also gets images and the demo.
const allPlatforms = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64"

// platform is an operating system and a CPU architecture, as Go names them.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "/" + p.arch }

// parsePlatforms reads a list such as linux/amd64,darwin/arm64. An empty list means allPlatforms. The result has each platform once, in
// the order of allPlatforms. It is an error if a platform is unknown, or if none is Linux.
func parsePlatforms(list string) ([]platform, error) {
	known := strings.Split(allPlatforms, ",")
	chosen := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, name := range chosen {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("PLATFORMS has the unknown platform %q. Choose from %s", name, allPlatforms)
		}
	}
	var platforms []platform
	for _, name := range known {
		if len(chosen) == 0 || slices.Contains(chosen, name) {
			os, arch, _ := strings.Cut(name, "/")
			platforms = append(platforms, platform{os, arch})
		}
	}
	if len(onlyLinux(platforms)) == 0 {
		return nil, fmt.Errorf("PLATFORMS is %s, but images need Linux. Add the platform of your nodes, such as linux/amd64", list)
	}
	return platforms, nil
}

func onlyLinux(platforms []platform) []platform {
	return slices.DeleteFunc(slices.Clone(platforms), func(p platform) bool { return p.os != "linux" })
}
