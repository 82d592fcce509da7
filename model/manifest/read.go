package manifest

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// MaxFileSize is the maximum size of an input file, in bytes.
const MaxFileSize = 64 << 20

// ReadPaths reads files, directories and, for the path "-", stdin. It searches directories
// recursively and in lexical order for *.yaml, *.yml and *.json, skipping names that start with a
// dot and *.schema.json. It continues after an error and returns the inputs that it could read.
func ReadPaths(paths []string, stdin io.Reader) ([]Input, diag.Diagnostics) {
	r := &pathReader{stdin: stdin}
	for _, path := range paths {
		r.readPath(path)
	}
	return r.inputs, r.diags
}

type pathReader struct {
	stdin  io.Reader // nil after it has been read
	inputs []Input
	diags  diag.Diagnostics
}

func (r *pathReader) report(level diag.Level, file, problem, fix string) {
	r.diags = append(r.diags, diag.Diagnostic{Severity: level, File: file, Problem: problem, Fix: fix})
}

func (r *pathReader) readPath(path string) {
	if path == "-" {
		if r.stdin == nil {
			r.report(diag.LevelError, path, "standard input is specified more than once", `use "-" only once`)
			return
		}
		r.readAll("<stdin>", r.stdin)
		r.stdin = nil
		return
	}

	info, err := os.Stat(path)
	switch {
	case err != nil:
		r.reportError(path, err)
	case info.IsDir():
		r.readDirectory(path)
	default:
		r.readFile(path)
	}
}

func (r *pathReader) reportError(path string, err error) {
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) { // the diagnostic already names the path
		err = pathErr.Err
	}
	r.report(diag.LevelError, path, "cannot read: "+err.Error(), "check the path and its permissions")
}

func (r *pathReader) readFile(path string) {
	f, err := os.Open(path)
	if err != nil {
		r.reportError(path, err)
		return
	}
	defer func() { _ = f.Close() }()
	r.readAll(path, f)
}

func (r *pathReader) readAll(name string, source io.Reader) {
	data, err := io.ReadAll(io.LimitReader(source, MaxFileSize+1))
	if err != nil {
		r.reportError(name, err)
		return
	}
	if len(data) > MaxFileSize {
		r.report(diag.LevelError, name, fmt.Sprintf("file is larger than %d MiB", MaxFileSize>>20), "split it into several files")
		return
	}
	r.inputs = append(r.inputs, Input{Name: name, Data: data})
}

func (r *pathReader) readDirectory(root string) {
	before := len(r.inputs) + len(r.diags)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		fullPath := filepath.Join(root, filepath.FromSlash(name))
		switch {
		case err != nil:
			r.reportError(fullPath, err)
			return nil
		case name == ".", strings.HasSuffix(name, ".schema.json"):
			return nil
		case strings.HasPrefix(entry.Name(), "."):
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}

		if HasSpecExtension(name) && isRegularFile(fullPath, entry) {
			r.readFile(fullPath)
		}
		return nil
	})
	if err != nil {
		r.reportError(root, err)
	}

	if len(r.inputs)+len(r.diags) == before {
		r.report(diag.LevelWarning, root, "no *.yaml, *.yml or *.json files found", "check that this is the intended directory")
	}
}

// HasSpecExtension reports whether a path ends in .yaml, .yml or .json, in any case.
func HasSpecExtension(path string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path)))
}

// isRegularFile reports whether entry is a regular file or a symbolic link to one. Reading a pipe or
// device could block.
func isRegularFile(fullPath string, entry fs.DirEntry) bool {
	if entry.Type()&fs.ModeSymlink == 0 {
		return entry.Type().IsRegular()
	}
	info, err := os.Stat(fullPath)
	return err != nil || info.Mode().IsRegular() // a dangling link is reported when it is opened
}
