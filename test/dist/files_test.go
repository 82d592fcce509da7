//go:build dist

package dist_test

import (
	"archive/zip"
	"debug/buildinfo"
	"debug/elf"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	providerName = "terraform-provider-ovnvpc"
	licensesFile = "third-party-licenses.txt"
)

// archive is a file in dist with the name NAME_VERSION_OS_ARCH.tar.gz or NAME_VERSION_OS_ARCH.zip.
type archive struct {
	name, version, os, arch string
	path                    string
	// sbom is the path of the SBOM of the program in the archive.
	sbom string
}

// listArchives returns the archives of the programs whose name matches a pattern.
func listArchives(t *testing.T, pattern string) []archive {
	archiveName := regexp.MustCompile(`^(.*/([^_]+)_([^_]+)_([^_]+)_([^_]+))\.(zip|tar\.gz)$`)
	var archives []archive
	for _, path := range findFiles(t, "dist/"+pattern+"_*") {
		if m := archiveName.FindStringSubmatch(path); m != nil {
			archives = append(archives, archive{name: m[2], version: m[3], os: m[4], arch: m[5], path: path, sbom: m[1] + ".cdx.json"})
		}
	}
	require.NotEmpty(t, archives)
	return archives
}

// programName returns the file name of the archive's program. A registry prescribes that of a provider.
func (a archive) programName() string {
	name := a.name
	if a.name == providerName {
		name += "_v" + a.version
	}
	if a.os == "windows" {
		name += ".exe"
	}
	return name
}

// unpack returns a temporary directory with the files of the archive.
func (a archive) unpack(t *testing.T) string {
	dir := t.TempDir()
	if a.name != providerName && a.os != "windows" {
		mustRun(t, "tar", "-xzf", a.path, "-C", dir)
		return dir
	}
	reader, err := zip.OpenReader(a.path)
	require.NoError(t, err)
	defer reader.Close()
	require.NoError(t, os.CopyFS(dir, reader))
	return dir
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

func TestEachPlatformHasAllFilesWithChecksums(t *testing.T) {
	archives := listArchives(t, "ovn-vpc")
	linux := findFiles(t, "dist/ovn-vpc_*_linux_*.tar.gz")
	assert.Len(t, findFiles(t, "dist/*.deb"), len(linux))
	assert.Len(t, findFiles(t, "dist/*.rpm"), len(linux))
	assert.Len(t, listArchives(t, providerName), len(archives))

	out := mustRun(t, "sh", "-c", "cd dist && LC_ALL=C sha256sum -c SHA256SUMS")
	assert.Equal(t, len(findFiles(t, "dist/*.*")), strings.Count(out, ": OK\n"))
}

func TestArchivesHaveProgramLicensesAndSBOM(t *testing.T) {
	version := strings.TrimPrefix(strings.Fields(mustRun(t, "bin/ovn-vpc", "--version"))[1], "v")
	for _, a := range listArchives(t, "*") {
		t.Run(filepath.Base(a.path), func(t *testing.T) {
			assert.Equal(t, version, a.version)
			dir := a.unpack(t)
			files, err := fs.Glob(os.DirFS(dir), "*")
			require.NoError(t, err)
			require.Equal(t, []string{"LICENSE", a.programName(), licensesFile}, files)

			program := filepath.Join(dir, a.programName())
			assertRunsOn(t, program, a.os, a.arch)
			assertLicenses(t, program, dir)
			assert.Subset(t, listSBOMComponents(t, a.sbom), listDependencies(t, program))
		})
	}
}

func TestPackagesHaveLicenses(t *testing.T) {
	for _, path := range findFiles(t, "dist/*.deb") {
		dir := t.TempDir()
		mustRun(t, "dpkg-deb", "--extract", path, dir)
		assertLicenses(t, filepath.Join(dir, "usr/bin/ovn-vpc"), filepath.Join(dir, "usr/share/ovn-vpc"))
		assert.FileExists(t, filepath.Join(dir, "usr/share/doc/ovn-vpc/copyright"))
		assert.FileExists(t, filepath.Join(dir, "usr/share/doc/ovn-vpc/changelog.gz"))
	}
	// The header of an rpm package lists the names of its files, uncompressed and separated by NUL.
	for _, path := range findFiles(t, "dist/*.rpm") {
		content := readFile(t, path)
		for _, name := range []string{"LICENSE", licensesFile} {
			assert.True(t, strings.Contains(content, "\x00"+name+"\x00"), "%s lacks %s", path, name)
		}
	}
}

func TestPackagesHaveExamplesWithoutTheirTests(t *testing.T) {
	for _, path := range findFiles(t, "dist/*.deb") {
		contents := mustRun(t, "dpkg-deb", "--contents", path)
		assert.Contains(t, contents, "/examples/three-tier/vpc.yaml")
		assert.NotContains(t, contents, "_test.go")
	}
}

func assertRunsOn(t *testing.T, program, goos, goarch string) {
	mustRun(t, "test", "-x", program)
	info, err := buildinfo.ReadFile(program)
	require.NoError(t, err)
	assert.Contains(t, info.Settings, debug.BuildSetting{Key: "GOOS", Value: goos})
	assert.Contains(t, info.Settings, debug.BuildSetting{Key: "GOARCH", Value: goarch})
	if goos == "linux" {
		file, err := elf.Open(program)
		require.NoError(t, err)
		defer file.Close()
		assert.Nil(t, file.Section(".interp"), "the program is not static")
	}
}

// assertLicenses checks the third-party licenses in dir against the program's dependencies.
func assertLicenses(t *testing.T, program, dir string) {
	licenses := readFile(t, filepath.Join(dir, licensesFile))
	assert.ElementsMatch(t, listDependencies(t, program), listLicensed(licenses))
	if strings.HasPrefix(filepath.Base(program), providerName) {
		assert.Regexp(t, `(?s)^This program.*Mozilla Public License 2.0.*go mod download`, licenses, "the offer of the source code")
	} else {
		assert.Regexp(t, `(?m)^== github.com/prometheus/client_golang@\S+: NOTICE$`, licenses)
		assert.Regexp(t, `(?m)^== github.com/prometheus/client_golang@\S+: internal/.*/LICENSE$`, licenses, "a license in a subdirectory")
	}
}

// listLicensed returns NAME@VERSION for each module or package that has a section in a text with licenses.
func listLicensed(licenses string) []string {
	var names []string
	for _, match := range regexp.MustCompile(`(?m)^== (\S+@\S+): `).FindAllStringSubmatch(licenses, -1) {
		names = append(names, match[1])
	}
	return slices.Compact(names)
}

// listDependencies returns NAME@VERSION for the standard library, and for the third-party Go modules and
// npm packages in a program.
func listDependencies(t *testing.T, program string) []string {
	info, err := buildinfo.ReadFile(program)
	require.NoError(t, err)
	require.NotEmpty(t, info.Deps)
	names := []string{"std@" + info.GoVersion}
	for _, module := range info.Deps {
		if module.Path != "github.com/ovn-vpc/ovn-vpc" {
			names = append(names, module.Path+"@"+module.Version)
		}
	}
	if strings.HasSuffix(info.Path, providerName) {
		return names
	}

	// The console's build lists the packages that it bundles.
	console := readFile(t, filepath.Join(root, "server/console/static/assets/licenses.txt"))
	require.True(t, strings.Contains(readFile(t, program), console), "%s does not embed the console", program)
	require.Regexp(t, `(?ms)^== react@.*^== swagger-ui-dist@`, console)
	return append(names, listLicensed(console)...)
}

// listSBOMComponents returns NAME@VERSION for each component of a CycloneDX document.
func listSBOMComponents(t *testing.T, path string) []string {
	var sbom struct {
		BOMFormat  string
		Components []struct{ Name, Version string }
	}
	require.NoError(t, json.Unmarshal([]byte(readFile(t, path)), &sbom))
	require.Equal(t, "CycloneDX", sbom.BOMFormat)
	var names []string
	for _, component := range sbom.Components {
		names = append(names, component.Name+"@"+component.Version)
	}
	return names
}

// TestSecondBuildGivesSameFiles builds a copy of the sources later, in another directory, and with another
// umask and time zone. It shares Go's build cache and the installed tools with the first build.
func TestSecondBuildGivesSameFiles(t *testing.T) {
	t.Parallel()
	var archs, clients []string
	for _, a := range listArchives(t, "ovn-vpc") {
		if a.os == "linux" {
			archs = append(archs, a.arch)
		} else {
			clients = append(clients, a.os+"_"+a.arch)
		}
	}
	dir := t.TempDir()
	mustRun(t, "bash", "-euo", "pipefail", "-c", `
		umask 077
		git ls-files -z --cached --others --exclude-standard |
			tar -c --null --ignore-failed-read -T - bin/nfpm bin/cyclonedx-gomod |
			tar -x --no-same-owner --no-same-permissions --touch -C "$0"
		ln -s "$PWD/.git" "$0/.git"
		GIT_OPTIONAL_LOCKS=0 TZ=NZST-12 make -C "$0" --old-file bin/nfpm --old-file bin/cyclonedx-gomod dist ARCHS="$1" CLIENTS="$2"`,
		dir, strings.Join(archs, " "), strings.Join(clients, " "))
	assert.Equal(t, readFile(t, filepath.Join(root, "dist/SHA256SUMS")), readFile(t, filepath.Join(dir, "dist/SHA256SUMS")))
}
