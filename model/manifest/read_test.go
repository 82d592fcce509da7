package manifest_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestReadPaths(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	for _, name := range []string{"b/z.yaml", "b/a.json", "a.yml", "c.YAML", "readme.md", ".git/x.yaml", "b/.hidden.yaml"} {
		write("in/"+name, name)
	}
	write("other.txt", "other")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "empty"), 0o755))
	large, err := os.Create(filepath.Join(dir, "large.yaml"))
	require.NoError(t, err)
	require.NoError(t, large.Truncate(manifest.MaxFileSize+1))
	require.NoError(t, large.Close())
	require.NoError(t, os.Symlink(filepath.Join(dir, "in"), filepath.Join(dir, "link")))

	inDir := func(name string) string { return filepath.Join(dir, name) }
	inputs, diags := manifest.ReadPaths([]string{inDir("in"), inDir("other.txt"), "-", inDir("link")}, strings.NewReader("std"))
	require.Empty(t, diags)
	var names []string
	for _, input := range inputs {
		names = append(names, strings.TrimPrefix(input.Name, dir+"/"))
	}
	require.Equal(t, []string{
		"in/a.yml", "in/b/a.json", "in/b/z.yaml", "in/c.YAML", "other.txt", "<stdin>",
		"link/a.yml", "link/b/a.json", "link/b/z.yaml", "link/c.YAML",
	}, names)
	require.Equal(t, "std", string(inputs[5].Data))

	inputs, diags = manifest.ReadPaths([]string{inDir("no.yaml"), inDir("large.yaml"), inDir("empty"), "-", "-"}, strings.NewReader(""))
	require.Len(t, inputs, 1)
	require.Equal(t, strings.Join([]string{
		inDir("no.yaml") + ": error: cannot read: no such file or directory (check the path and its permissions)",
		inDir("large.yaml") + ": error: file is larger than 64 MiB (split it into several files)",
		inDir("empty") + ": warning: no *.yaml, *.yml or *.json files found (check that this is the intended directory)",
		`-: error: standard input is specified more than once (use "-" only once)`, "",
	}, "\n"), diags.String())

	_, diags = manifest.ReadPaths([]string{"-"}, iotest.ErrReader(errors.New("broken")))
	require.Contains(t, diags.String(), "<stdin>: error: cannot read: broken")
}
