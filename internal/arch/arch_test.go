// Package arch_test holds the project to its plan: which layer may import
// which, what stands in one place alone, and what every kind has.
package arch_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/internal/testflag"
	"github.com/ovn-vpc/ovn-vpc/model"
)

const (
	module = "github.com/ovn-vpc/ovn-vpc/"
	root   = "../.."
)

// layers lists the directories from the bottom up. Code other than tests imports
// only from its own directory and from earlier ones.
func layers() []string {
	return []string{
		"internal/tlsfiles", "internal/testflag", "internal/golden", "internal/ipam", "model", "nbdb/txn", "server/api", "server/client",
		"nbdb", "internal/ovs", "translate/match", "translate", "internal/agent",
		"internal/store", "internal/history", "internal/plan", "internal/drift", "internal/analysis", "internal/engine",
		"server", "internal/lab", "internal/cli", "cmd", "examples", "test", "hack", "internal/arch",
	}
}

// libraries lists the layers that may use a library.
func libraries() map[string][]string {
	return map[string][]string{
		"github.com/ovn-kubernetes/libovsdb": {"nbdb", "hack", "test"},
		"github.com/cenkalti/rpc2":           {"nbdb", "hack", "test"},
		"github.com/spf13/cobra":             {"internal/cli"},
		"gopkg.in/yaml.v3":                   {"model"},
		"github.com/vishvananda/":            {"internal/lab", "internal/agent"},
		"net/http":                           {"server", "server/client", "internal/cli", "hack", "test"},
		"github.com/danielgtaylor/huma":      {"server"},
		"github.com/urfave/negroni":          {"server"},
		"github.com/prometheus/":             {"server", "internal/agent", "internal/cli"},
		"github.com/insomniacslk/dhcp":       {"internal/agent"},
		"os/exec":                            {"internal/lab", "internal/analysis", "internal/agent", "hack", "test"},
		"testing":                            {"internal/lab", "internal/golden", "internal/testflag", "test"},
		"github.com/stretchr/testify":        {"internal/lab", "internal/golden", "test"},
	}
}

type listed struct {
	ImportPath string
	Imports    []string
	Module     *struct{ Path string }
}

// dependencies are the packages of the module and all that they need, tests
// left out.
func dependencies(t *testing.T) []listed {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Imports,Module", module+"...").Output()
	require.NoError(t, err)
	var packages []listed
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return packages
		} else {
			require.NoError(t, err)
		}
		packages = append(packages, p)
	}
}

// layerOf returns the innermost layer that contains a package.
func layerOf(path string) string {
	found := ""
	for _, layer := range layers() {
		if (path == layer || strings.HasPrefix(path, layer+"/")) && len(layer) > len(found) {
			found = layer
		}
	}
	return found
}

func TestImportsRunOneWay(t *testing.T) {
	seen := 0
	for _, p := range dependencies(t) {
		path, ours := strings.CutPrefix(p.ImportPath, module)
		if !ours {
			continue
		}
		seen++
		layer := layerOf(path)
		require.NotEmptyf(t, layer, "%s is missing from layers", path)
		for _, imported := range p.Imports {
			if other, ours := strings.CutPrefix(imported, module); ours {
				require.LessOrEqualf(t, slices.Index(layers(), layerOf(other)), slices.Index(layers(), layer), "%s may not import %s", path, other)
				continue
			}
			for library, users := range libraries() {
				if strings.HasPrefix(imported, library) {
					require.Containsf(t, users, layer, "%s may not import %s", path, imported)
				}
			}
		}
	}
	require.Greater(t, seen, 10)
}

// source is one Go file.
type source struct {
	path  string // from the module's root
	layer string
	test  bool
	fset  *token.FileSet
	file  *ast.File
	lines int
}

func (s source) at(n ast.Node) string {
	return s.path + ":" + s.fset.Position(n.Pos()).String()[len(filepath.Join(root, s.path))+1:]
}

func sources(t *testing.T) []source {
	var all []source
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != root && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata"):
			return fs.SkipDir
		case filepath.Ext(path) != ".go":
			return nil
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			return err
		}
		if ast.IsGenerated(file) {
			return nil
		}
		name, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		all = append(all, source{path: name, layer: layerOf(filepath.ToSlash(filepath.Dir(name))), test: strings.HasSuffix(path, "_test.go"),
			fset: fset, file: file, lines: fset.File(file.Pos()).LineCount()})
		return nil
	})
	require.NoError(t, err)
	require.Greater(t, len(all), 100)
	return all
}

func inspect[N ast.Node](s source, visit func(N)) {
	ast.Inspect(s.file, func(n ast.Node) bool {
		if typed, ok := n.(N); ok {
			visit(typed)
		}
		return true
	})
}

// The VPC is exempt, because it is the scope of transactions and history.
func TestCoreNamesNoKind(t *testing.T) {
	core := []string{"internal/store", "internal/history", "internal/plan", "internal/drift", "internal/engine"}
	var forbidden []string
	for _, kind := range model.Kinds() {
		if forbidden = append(forbidden, string(kind)+"Spec"); kind != model.KindVPC {
			forbidden = append(forbidden, "Kind"+string(kind))
		}
	}
	for _, s := range sources(t) {
		if !s.test && slices.Contains(core, s.layer) {
			inspect(s, func(n *ast.SelectorExpr) { require.NotContains(t, forbidden, n.Sel.Name, s.at(n)) })
		}
	}
}
