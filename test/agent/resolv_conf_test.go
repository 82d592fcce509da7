package agent_test

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// resolvConfPath returns the resolv.conf of a namespace on hv1.
func (f *fixture) resolvConfPath(netnsName string) string {
	return filepath.Join(f.netnsDir(1)+".etc", netnsName, "resolv.conf")
}

// waitForResolvConf waits until the file of a namespace on hv1 has these lines after its header.
func (f *fixture) waitForResolvConf(t *testing.T, netnsName, want string) {
	t.Helper()
	var got string
	pollUntil(func() bool {
		data, err := os.ReadFile(f.resolvConfPath(netnsName))
		if err != nil {
			got = err.Error()
			return false
		}
		_, got, _ = strings.Cut(string(data), "\n")
		return got == want
	})
	require.Equal(t, want, got, netnsName)
}

// namedTierYAML returns the tier "named" with the given spec.dhcp.
func namedTierYAML(dhcp string) string {
	return "---\n{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: named, vpc: shop}, spec: {cidrs: [10.10.53.0/24], dhcp: " + dhcp + "}}\n"
}

func (f *fixture) testResolvConfIsUpdatedInPlace(t *testing.T) {
	hookLog := filepath.Join(f.dir, "resolv-hooks")
	script := f.writeScript(t, "resolv-hook", `echo "$1" >>`+hookLog+"\n")
	hooks := "postCreateExec: [" + script + ", up], postDeleteExec: [" + script + ", down]"
	f.startAgent(t, 1, "--allowed-programs", script)
	f.apply(t, namedTierYAML("{dnsServers: [192.0.2.53, 192.0.2.54], domain: shop.example}")+
		attachmentYAML("first", "named", "hv1", "plug: {type: netns, "+hooks+"}")+
		attachmentYAML("second", "named", "hv1", "plug: {type: netns, "+hooks+"}"))
	names := []string{"first", "second"}
	indexes := map[string]string{}
	opened := map[string]*os.File{} // like a bind mount, an open file does not follow a rename
	for _, name := range names {
		indexes[name] = f.readLinkIndex(t, f.waitPlugged(t, 1, name).Name)
		file, err := os.Open(f.resolvConfPath("shop." + name))
		require.NoError(t, err)
		t.Cleanup(func() { file.Close() })
		opened[name] = file
		info, err := file.Stat()
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o644), info.Mode())
		f.waitForResolvConf(t, "shop."+name, "nameserver 192.0.2.53\nnameserver 192.0.2.54\nsearch shop.example\n")
	}

	for _, step := range []struct{ dhcp, want string }{{"{}", ""}, {"{dnsServers: [192.0.2.55]}", "nameserver 192.0.2.55\n"}} {
		f.apply(t, namedTierYAML(step.dhcp))
		for _, name := range names {
			f.waitForResolvConf(t, "shop."+name, step.want)
		}
	}
	for _, name := range names {
		text, err := io.ReadAll(opened[name])
		require.NoError(t, err)
		require.Contains(t, string(text), "192.0.2.55")
		require.Equal(t, indexes[name], f.readLinkIndex(t, f.waitPlugged(t, 1, name).Name), "%s was recreated", name)
	}
	require.Equal(t, []string{"up", "up"}, readLines(t, hookLog))

	hosts := filepath.Join(filepath.Dir(f.resolvConfPath("shop.second")), "hosts")
	require.NoError(t, os.WriteFile(hosts, nil, 0o644))
	f.deleteAttachments(t, names...)
	for _, name := range names {
		f.waitUnplugged(t, 1, name)
		require.NoFileExists(t, f.resolvConfPath("shop."+name))
	}
	require.NoDirExists(t, filepath.Dir(f.resolvConfPath("shop.first")))
	require.FileExists(t, hosts)
}

func (f *fixture) testResolvConfPreservesOtherFiles(t *testing.T) {
	const foreignText = "nameserver 198.51.100.53\n"
	target := filepath.Join(f.dir, "link-target")
	for _, name := range []string{"shop.file", "shop.link"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(f.resolvConfPath(name)), 0o755))
	}
	require.NoError(t, os.WriteFile(f.resolvConfPath("shop.file"), []byte(foreignText), 0o644))
	require.NoError(t, os.Symlink(target, f.resolvConfPath("shop.link")))
	f.startAgent(t, 1)
	f.apply(t, namedTierYAML("{dnsServers: [192.0.2.53]}")+
		attachmentYAML("file", "named", "hv1", "plug: {type: netns}")+
		attachmentYAML("link", "named", "hv1", "plug: {type: netns}")+
		attachmentYAML("first", "named", "hv1", "plug: {type: netns, name: contested}"))
	for _, name := range []string{"file", "link", "first"} {
		f.waitPlugged(t, 1, name)
	}

	// This attachment has no DNS servers, and asks for the namespace of another one.
	f.apply(t, attachmentYAML("second", "db", "hv1", "plug: {type: netns, name: contested}"))
	f.waitForPlugError(t, "second")
	f.deleteAttachments(t, "second", "file", "link")
	for _, name := range []string{"second", "file", "link"} {
		f.waitUnplugged(t, 1, name)
	}
	for path, want := range map[string]string{f.resolvConfPath("shop.file"): foreignText, f.resolvConfPath("contested"): "192.0.2.53"} {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Contains(t, string(text), want)
	}
	assert.NoFileExists(t, target)
	_, err := os.Readlink(f.resolvConfPath("shop.link"))
	assert.NoError(t, err)
	f.deleteAttachments(t, "first")
}

// waitForPlugError waits until the agent on hv1 has recorded an error for an attachment's interface.
func (f *fixture) waitForPlugError(t *testing.T, name string) {
	t.Helper()
	require.True(t, pollUntil(func() bool { return f.managedInterfaces(t, 1)[name].ExternalIDs["ovn-vpc:error"] != "" }))
}

func (f *fixture) testResolvConfAfterReboot(t *testing.T) {
	f.startAgent(t, 1)
	f.apply(t, namedTierYAML("{dnsServers: [192.0.2.53]}")+
		attachmentYAML("lost", "named", "hv1", "plug: {type: netns}")+
		attachmentYAML("taken", "named", "hv1", "plug: {type: netns}")+
		attachmentYAML("orphan", "named", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "lost")
	f.waitPlugged(t, 1, "taken")
	orphanPort := f.waitPlugged(t, 1, "orphan").Name
	f.simulateReboot(t)

	require.NoError(t, os.RemoveAll(filepath.Dir(f.resolvConfPath("shop.lost"))))
	foreignNetns := filepath.Join(f.netnsDir(1), "shop.taken")
	require.NoError(t, os.WriteFile(foreignNetns, nil, 0o444))
	out, err := exec.CommandContext(t.Context(), "unshare", "--net="+foreignNetns, "true").CombinedOutput()
	require.NoError(t, err, string(out))
	_, err = f.hypervisor(1).Vsctl(t.Context(), "del-port", orphanPort)
	require.NoError(t, err)
	f.deleteAttachments(t, "orphan")

	f.startAgent(t, 1)
	f.waitForResolvConf(t, "shop.lost", "nameserver 192.0.2.53\n")
	f.waitForPlugError(t, "taken")
	require.NoFileExists(t, f.resolvConfPath("shop.taken"))
	require.True(t, pollUntil(func() bool {
		_, err := os.Stat(f.resolvConfPath("shop.orphan"))
		return os.IsNotExist(err)
	}), "the file of a deleted attachment remains")

	// While the agent retries the plug, it would take over the empty mount point.
	f.deleteAttachments(t, "lost", "taken")
	require.True(t, pollUntil(func() bool { return len(f.managedInterfaces(t, 1)) == 0 }), "the interfaces remain")
	require.NoError(t, unix.Unmount(foreignNetns, unix.MNT_DETACH))
	require.NoError(t, os.Remove(foreignNetns))
}
