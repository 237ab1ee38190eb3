package main

import (
	"bytes"
	"cmp"
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// module is a Go module in a binary, or Go's standard library.
type module struct {
	path, version, sum string
	// license is an SPDX expression.
	license string
	// texts are the module's license and notice files.
	texts []string
}

var (
	// Projects of Eclipse offer the license in edl-v10 as an alternative to the EPL. It is BSD-3-Clause.
	licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|edl)([-.].*)?$`)
	spaces      = regexp.MustCompile(`\s+`)
)

// licenses recognises licenses by a phrase.
var licenses = []struct{ id, phrase string }{
	{"Apache-2.0", "apache license,? version 2.0"},
	{"MPL-2.0", "mozilla public license,? v(ersion|.) 2.0"},
	{"MIT", "permission is hereby granted, free of charge, to any person obtaining a copy"},
	{"ISC", "permission to use, copy, modify,( and/or| and)? distribute this software for any purpose"},
	{"BSD-3-Clause", "redistribution and use in source and binary forms.*(endorse|promote) "},
	{"BSD-2-Clause", "redistribution and use in source and binary forms"},
}

// identifyLicenses returns the SPDX ids of the licenses in a text.
func identifyLicenses(text string) []string {
	text = strings.ToLower(spaces.ReplaceAllString(text, " "))
	var ids []string
	for _, license := range licenses {
		if license.id == "BSD-2-Clause" && slices.Contains(ids, "BSD-3-Clause") {
			continue
		}
		if regexp.MustCompile(license.phrase).MatchString(text) {
			ids = append(ids, license.id)
		}
	}
	return ids
}

// modulesOf returns the modules in a binary, without fieldplane itself. It fails if the license of one is unknown. dir is a directory in
// the binary's module.
func modulesOf(ctx context.Context, dir string, info *buildinfo.BuildInfo) ([]module, error) {
	goroot, err := output(ctx, dir, "go", "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	// Vulnerability scanners know the standard library by this name.
	modules := []module{{path: "stdlib", version: strings.TrimPrefix(info.GoVersion, "go")}}
	dirs := map[string]string{"stdlib": goroot}
	args := []string{"list", "-m", "-f", "{{.Path}} {{.Dir}}"}
	for _, dependency := range info.Deps {
		if dependency.Path == repository {
			continue
		}
		modules = append(modules, module{path: dependency.Path, version: dependency.Version, sum: dependency.Sum})
		args = append(args, dependency.Path)
	}
	if len(info.Deps) > 0 {
		list, err := output(ctx, dir, "go", args...)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(list) {
			path, directory, _ := strings.Cut(strings.TrimSpace(line), " ")
			dirs[path] = directory
		}
	}
	for i := range modules {
		if err := modules[i].readLicense(dirs[modules[i].path]); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(modules, func(a, b module) int { return cmp.Compare(a.path, b.path) })
	return modules, nil
}

func (m *module) readLicense(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("license of %s: %w", m.path, err)
	}
	var ids []string
	for _, file := range files {
		if file.IsDir() || !licenseFile.MatchString(file.Name()) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return err
		}
		m.texts = append(m.texts, string(bytes.TrimSpace(text)))
		ids = append(ids, identifyLicenses(string(text))...)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	if len(ids) == 0 {
		return fmt.Errorf("license of %s %s: unknown. Add a phrase of its license to licenses.go", m.path, m.version)
	}
	m.license = strings.Join(ids, " AND ")
	return nil
}

// licenseList lists the modules with their licenses, and then each text once.
func licenseList(program string, modules []module) []byte {
	var list bytes.Buffer
	fmt.Fprintf(&list, "%s contains these Go modules. Their licenses and notices follow.\n\n", program)
	users := map[string][]string{}
	var texts []string
	for _, m := range modules {
		fmt.Fprintf(&list, "%-14s %s %s\n", m.license, m.path, m.version)
		for _, text := range m.texts {
			if users[text] == nil {
				texts = append(texts, text)
			}
			users[text] = append(users[text], m.path)
		}
	}
	for _, text := range texts {
		fmt.Fprintf(&list, "\n%s\n%s\n\n%s\n", strings.Repeat("=", 80), strings.Join(users[text], "\n"), text)
	}
	return list.Bytes()
}
