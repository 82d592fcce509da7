package manifest

import (
	"cmp"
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
// dot and *.schema.json. It follows symbolic links, and reads each file of a directory only once.
// It continues after an error and returns the inputs that it could read.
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

	// visited has the real paths of the files and directories that the current directory has led to. It ends loops of links.
	visited map[string]bool
}

// report adds a diagnostic. An error is fatal, because the resources of the file are missing.
func (r *pathReader) report(level diag.Level, file, problem, fix string) {
	r.diags = append(r.diags, diag.Diagnostic{Severity: level, File: file, Problem: problem, Fix: fix, Fatal: level == diag.LevelError})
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
		r.reportUnresolved(path, err)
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
	r.visited = map[string]bool{}
	r.walk(root)

	if len(r.inputs)+len(r.diags) == before {
		r.report(diag.LevelWarning, root, problemNoFiles, "check that this is the intended directory")
	}
}

// walk reads the spec files at or below a path.
func (r *pathReader) walk(path string) {
	info, err := os.Stat(path)
	if err != nil {
		if !isLinkToOtherFile(path) {
			r.reportUnresolved(path, err)
		}
		return
	}
	if !info.IsDir() && !HasSpecExtension(path) {
		return
	}

	realPath, err := resolvePath(path)
	if err != nil {
		r.reportError(path, err)
		return
	}
	if r.visited[realPath] {
		return
	}

	switch {
	case info.IsDir():
		r.visited[realPath] = true
		r.walkEntries(path)
	case info.Mode().IsRegular():
		r.visited[realPath] = true
		r.readFile(path)
	default: // reading a pipe or a device could block
		r.report(diag.LevelWarning, path, problemNotRegular, "replace it with a file")
	}
}

func (r *pathReader) walkEntries(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		r.reportError(dir, err)
		return
	}

	// Kubernetes mounts a ConfigMap as hidden directories, such as "..data", and a visible link to each of their entries.
	for _, entry := range entries {
		name := entry.Name()
		if !strings.HasPrefix(name, ".") && !strings.HasSuffix(name, ".schema.json") {
			r.walk(filepath.Join(dir, name))
		}
	}
}

// otherFileTypes has the extensions, and the names without one, of files that are often kept next to specs.
// Not every extension will do: "guests.d", "v1.2" and "example.org" are usual names of directories.
var otherFileTypes = strings.Fields(`
	.md .markdown .rst .adoc .txt .html .pdf .csv .log
	.png .jpg .jpeg .gif .svg .drawio
	.sh .py .go .mk .tf .j2 .tmpl .toml .ini .cfg .conf .lock .pem .crt
	readme license changelog codeowners makefile dockerfile`)

// isLinkToOtherFile reports whether a path is a symbolic link for which the names show that it leads
// to neither a spec file nor a directory. The input is complete even if such a link dangles.
func isLinkToOtherFile(path string) bool {
	target, err := os.Readlink(path)
	if err != nil || HasSpecExtension(path) || strings.HasSuffix(target, "/") {
		return false
	}
	return hasOtherFileType(path) || hasOtherFileType(target)
}

func hasOtherFileType(path string) bool {
	fileType := cmp.Or(filepath.Ext(path), filepath.Base(path))
	return slices.Contains(otherFileTypes, strings.ToLower(fileType))
}

// reportUnresolved reports an error of os.Stat. For a symbolic link, it names the target.
func (r *pathReader) reportUnresolved(path string, err error) {
	target, linkErr := os.Readlink(path)
	if linkErr != nil || !errors.Is(err, fs.ErrNotExist) {
		r.reportError(path, err)
		return
	}
	r.report(diag.LevelError, path, fmt.Sprintf("the link's target %q does not exist", target), "restore the target, or remove the link")
}

// resolvePath returns the absolute path of a file, without symbolic links.
func resolvePath(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil || filepath.IsAbs(resolved) {
		return resolved, err
	}

	// The working directory may itself have been entered through a link.
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	dir, err = filepath.EvalSymlinks(dir)
	return filepath.Join(dir, resolved), err
}

// HasSpecExtension reports whether a path ends in .yaml, .yml or .json, in any case.
func HasSpecExtension(path string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path)))
}
