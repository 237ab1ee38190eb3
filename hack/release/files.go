package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// file is a file of an image or an archive.
type file struct {
	// path has no leading slash.
	path string
	mode int64
	data []byte
}

func read(elements ...string) ([]byte, error) { return os.ReadFile(filepath.Join(elements...)) }

// writeFiles creates a directory, and writes the files into it.
func writeFiles(dir string, files ...file) error {
	err := os.MkdirAll(dir, 0o755)
	for _, f := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, f.path), f.data, fs.FileMode(f.mode)))
	}
	return err
}

// writeTar writes files and their directories in the order of their names. Everything belongs to root and has the same time.
func writeTar(out io.Writer, files []file, modified time.Time) error {
	all := map[string]file{}
	for _, f := range files {
		all[f.path] = f
		for dir := path.Dir(f.path); dir != "."; dir = path.Dir(dir) {
			all[dir+"/"] = file{mode: 0o755}
		}
	}
	var names []string
	for name := range all {
		names = append(names, name)
	}
	slices.Sort(names)
	archive := tar.NewWriter(out)
	for _, name := range names {
		header := &tar.Header{Name: name, Mode: all[name].mode, Size: int64(len(all[name].data)), ModTime: modified, Typeflag: tar.TypeReg}
		if strings.HasSuffix(name, "/") {
			header.Typeflag = tar.TypeDir
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(all[name].data); err != nil {
			return err
		}
	}
	return archive.Close()
}

// compressedTar returns a .tar.gz archive.
func compressedTar(files []file, modified time.Time) ([]byte, error) {
	var out bytes.Buffer
	compressor := gzip.NewWriter(&out)
	if err := writeTar(compressor, files, modified); err != nil {
		return nil, err
	}
	err := compressor.Close()
	return out.Bytes(), err
}
