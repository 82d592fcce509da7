package docs_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// repository is a checkout in which the jobs of pull-request.md run, with the guide's stricter checks.
type repository struct {
	t   *testing.T
	dir string
	env []string
	// These are scripts from the guide. approve is the command that a pull request's author runs.
	planJob, applyJob, approve string
}

func newRepository(t *testing.T) *repository {
	binary := program.Build(t, root)
	ovn := labtest.NewTestSandbox(t, sandbox.Options{})
	r := &repository{t: t, dir: t.TempDir()}
	r.env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"), "HOME="+r.dir, "RUNNER_TEMP="+r.dir, "OVN_VPC_SERVER=")
	r.readGuide()

	r.write("public.yaml", resource("ExternalNetwork", "name: public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv1]")+
		resource("VPCOffering", "name: standard", "limits: {tiers: 30}"))
	r.requireSuccess(`
		mkdir net
		ovn-vpc apply -f public.yaml --nb ` + ovn.NB() + `
		ovn-vpc token new --name ci-plan --role viewer --vpc shop --offering standard --append tokens > plan.token
		ovn-vpc token new --name ci-apply --role editor --vpc shop --offering standard --append tokens > apply.token`)

	server := program.Serve(t, binary, "--nb", ovn.NB(), "--tokens", filepath.Join(r.dir, "tokens"))
	r.env = append(r.env, "OVN_VPC_SERVER="+server.URL(), "CA_CERT=ca.pem")

	// The workflow needs a CA. This server uses plain HTTP, so any certificate will do.
	other := httptest.NewTLSServer(nil)
	defer other.Close()
	r.write("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Certificate().Raw})))
	return r
}

// readGuide sets the scripts. It changes the workflow as the section "Add stricter checks" says.
func (r *repository) readGuide() {
	path := filepath.Join(root, "docs/how-to/pull-request.md")
	workflow, stricter, _ := strings.Cut(readPages(r.t, "docs/how-to/pull-request.md")[path], "## Add stricter checks")
	steps := regexp.MustCompile(`run: \|\n((?: {10}.*\n|\n)+)`).FindAllStringSubmatch(workflow, -1)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(stricter, -1)
	require.Len(r.t, steps, 2)
	require.Len(r.t, blocks, 3)

	r.planJob = "TOKEN=$(cat plan.token); gh() { :; }\n(" + steps[0][1] + ")\n" + blocks[1][1]

	lastLine := strings.LastIndex(strings.TrimSpace(steps[1][1]), "\n")
	r.applyJob = "TOKEN=$(cat apply.token)\n" + strings.TrimSpace(steps[1][1])[:lastLine] + "\n" + blocks[0][1]

	// An interactive shell goes on if grep finds nothing.
	r.approve = "set +e\n" + blocks[2][1] + "true"
}

func (r *repository) write(name, text string) {
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o644))
}

// run runs a script as GitHub Actions does.
func (r *repository) run(script string) (output string, err error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), pageTimeout)
	defer cancel()

	shell := exec.CommandContext(ctx, "bash", "-ec", script)
	shell.Dir = r.dir
	shell.Env = r.env
	data, err := shell.CombinedOutput()
	return string(data), err
}

func (r *repository) requireSuccess(script string) {
	r.t.Helper()
	output, err := r.run(script)
	require.NoError(r.t, err, output)
}

func (r *repository) requireFailure(script, pattern string) {
	r.t.Helper()
	output, err := r.run(script)
	require.Error(r.t, err, output)
	require.Regexp(r.t, pattern, output)
}

func (r *repository) approveAndMerge() {
	r.t.Helper()
	r.requireSuccess(r.approve)
	r.requireSuccess(r.planJob)
	r.requireSuccess(r.applyJob)
}

func resource(kind, metadata, spec string) string {
	return fmt.Sprintf("---\napiVersion: ovn-vpc/v1\nkind: %s\nmetadata: {%s}\nspec: {%s}\n", kind, metadata, spec)
}

func inShop(kind, name, spec string) string { return resource(kind, "vpc: shop, name: "+name, spec) }

func TestApprovalCountsOnlyForItsPullRequest(t *testing.T) {
	testflag.FullOnly(t)
	const (
		staleLine   = `(?m)^- +\+ \S+: outside -> .*data`
		missingLine = `(?m)^\+ +\+ \S+: outside -> .*via FloatingIP db`
	)
	r := newRepository(t)
	group := func(source string) string {
		return inShop("SecurityGroup", "db", "rules: [{protocol: tcp, ports: [5432], "+source+"}]")
	}

	t.Log("a tier arrives before its guests, so its approval covers all traffic")
	r.write("net/vpc.yaml", resource("VPC", "name: shop", "cidrs: [10.0.0.0/16]")+inShop("Gateway", "internet", "network: public")+
		inShop("Tier", "data", "cidrs: [10.0.2.0/24], acl: default-allow"))
	r.write("net/group.yaml", group("securityGroups: [db]"))
	r.approveAndMerge()

	t.Log("the next pull request cannot keep that approval")
	r.write("net/guest.yaml", inShop("Attachment", "db-1", "tier: data, securityGroups: [db]"))
	r.requireFailure(r.planJob, staleLine)
	r.approveAndMerge()

	t.Log("publishing the guest needs its own approval, before and after the merge")
	r.write("net/group.yaml", group("cidrs: [0.0.0.0/0]")+inShop("FloatingIP", "db", "attachment: db-1"))
	r.requireFailure(r.planJob, missingLine)
	r.requireFailure(r.applyJob, "the plan opens")
	r.approveAndMerge()

	t.Log("a pull request that opens nothing empties the file")
	r.write("net/group.yaml", group("securityGroups: [db]"))
	r.requireFailure(r.planJob, `(?m)^- +\+ \S+: outside -> `)
	r.approveAndMerge()
	r.requireSuccess("test ! -s net/openings.txt")

	t.Log("a plan that does not show all its openings cannot be approved")
	var tiers, rules string
	for i := range 21 {
		tiers += inShop("Tier", fmt.Sprint("t", i), fmt.Sprintf("cidrs: [10.0.%d.0/24], acl: default-allow", 100+i))
	}
	for i := range 101 {
		rules += fmt.Sprintf("{protocol: tcp, ports: [%d], cidrs: [198.51.100.%d/32]}, ", 1000+2*i, 2*i)
	}
	manyLines := inShop("ACL", "many", "rules: ["+rules+"]") + inShop("Tier", "many", "cidrs: [10.0.3.0/24], acl: many")
	for _, text := range []string{tiers, manyLines} {
		r.write("net/large.yaml", text)
		r.requireSuccess(r.approve)
		r.requireFailure(r.planJob, "The plan does not show all openings")
	}
}
