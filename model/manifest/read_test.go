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

func TestReadPathsFollowsLinks(t *testing.T) {
	for _, c := range []struct {
		name    string
		files   []string
		links   map[string]string // targets by path
		want    []string
		problem string
	}{
		{
			name:  "directory",
			files: []string{"net/vpc.yaml", "shared/web.yaml"},
			links: map[string]string{"net/guests": "../shared"},
			want:  []string{"net/guests/web.yaml", "net/vpc.yaml"},
		},
		{
			name:  "loops and second names",
			files: []string{"net/a/web.yaml"},
			links: map[string]string{"net/a/up": "..", "net/a/top": "../..", "net/b": "a", "net/c.yaml": "a/web.yaml"},
			want:  []string{"net/a/web.yaml"},
		},
		{
			name:  "ConfigMap",
			files: []string{"net/..2027_01_05/vpc.yaml", "net/..2027_01_05/guests/web.yaml"},
			links: map[string]string{"net/..data": "..2027_01_05", "net/vpc.yaml": "..data/vpc.yaml", "net/guests": "..data/guests"},
			want:  []string{"net/guests/web.yaml", "net/vpc.yaml"},
		},
		{
			name:    "dangling",
			files:   []string{"net/vpc.yaml"},
			links:   map[string]string{"net/guests": "../shared", "net/.#vpc.yaml": "lock-of-an-editor"},
			want:    []string{"net/vpc.yaml"},
			problem: `net/guests: error: the link's target "../shared" does not exist`,
		},
		{
			name:  "dangling, but no specs",
			files: []string{"net/vpc.yaml"},
			links: map[string]string{"net/README.md": "../gone", "net/notes": "../notes.TXT", "net/LICENSE": "../LICENSE"},
			want:  []string{"net/vpc.yaml"},
		},
		{
			name:    "dangling directory with a dot",
			links:   map[string]string{"net/guests.d": "../v1.2"},
			files:   []string{"net/vpc.yaml"},
			want:    []string{"net/vpc.yaml"},
			problem: "net/guests.d: error: the link's target",
		},
		{
			name:    "dangling spec file",
			links:   map[string]string{"net/guests.yaml": "../guests.txt"},
			files:   []string{"net/vpc.yaml"},
			want:    []string{"net/vpc.yaml"},
			problem: "net/guests.yaml: error: the link's target",
		},
		{
			name:    "link to itself",
			files:   []string{"net/vpc.yaml"},
			links:   map[string]string{"net/guests": "guests"},
			want:    []string{"net/vpc.yaml"},
			problem: "net/guests: error: cannot read: too many levels of symbolic links",
		},
		{
			name:    "device",
			files:   []string{"net/vpc.yaml"},
			links:   map[string]string{"net/guests.yaml": os.DevNull},
			want:    []string{"net/vpc.yaml"},
			problem: "net/guests.yaml: error: skipped, because it is not a regular file",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for _, path := range c.files {
				require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
				require.NoError(t, os.WriteFile(path, nil, 0o644))
			}
			for path, target := range c.links {
				require.NoError(t, os.Symlink(target, path))
			}

			inputs, diags := manifest.ReadPaths([]string{"net"}, nil)
			var names []string
			for _, input := range inputs {
				names = append(names, input.Name)
			}
			require.Equal(t, c.want, names)

			if c.problem == "" {
				require.Empty(t, diags)
				return
			}
			require.Len(t, diags, 1)
			require.Contains(t, manifest.RejectEmpty(diags).String(), c.problem)
		})
	}
}
