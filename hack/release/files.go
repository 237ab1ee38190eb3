package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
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

// symlinkMode marks a symbolic link, as in stat(2). The data of such a file is its target.
const symlinkMode = 0o120777

func symlink(path, target string) file { return file{path, symlinkMode, []byte(target)} }

func read(elements ...string) ([]byte, error) { return os.ReadFile(filepath.Join(elements...)) }

// readDirectory returns all files in a directory. Their paths begin with the prefix and the directory.
func readDirectory(root fs.FS, dir, prefix string) ([]file, error) {
	var files []file
	err := fs.WalkDir(root, dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(root, path)
		files = append(files, file{prefix + path, 0o644, data})
		return err
	})
	return files, err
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
		if header.Mode == symlinkMode {
			header = &tar.Header{Name: name, Mode: 0o777, ModTime: modified, Typeflag: tar.TypeSymlink, Linkname: string(all[name].data)}
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(all[name].data[:header.Size]); err != nil {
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

// zipped returns a .zip archive.
func zipped(files []file, modified time.Time) ([]byte, error) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, f := range files {
		entry, err := archive.CreateHeader(&zip.FileHeader{Name: f.path, Method: zip.Deflate, Modified: modified})
		if err != nil {
			return nil, err
		}
		if _, err := entry.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return out.Bytes(), err
}
