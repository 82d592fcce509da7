package conformance_test

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/nbdump"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// TestAllWaysToWriteAgree makes the changes of testdata/changes.yaml in order, once for each way to write, and each
// time in a new database. After each change, the stored specs, the rows, the reported traffic, the warnings and the
// errors must be those of "ovn-vpc apply". A dry run must report the same, and write nothing.
// For the provider, see TestProviderAgreesWithApply.
func TestAllWaysToWriteAgree(t *testing.T) {
	testflag.FullOnly(t)
	compareWithApply(t, map[string]way{
		"ApplyViaServer":       {write: applyViaServer, hasDryRun: true},
		"CreatePatchDelete":    {write: runCommands(direct), hasDryRun: true},
		"CreatePatchViaServer": {write: runCommands(viaServer)},
		"EditAndACLCommands":   {write: runEdit, hasDryRun: true},
		"PutDelete":            {write: sendPut, hasDryRun: true},
		"PostPatchAndRules":    {write: sendPostOrPatch, hasDryRun: true},
	})
}

func compareWithApply(t *testing.T, ways map[string]way) {
	changes := loadChanges(t)
	binary := program.Build(t, "../..")

	reference := newSite(t, binary)
	var outcomes []outcome
	var states []string
	for _, c := range changes {
		o := reference.write(applyFiles, c, commit)
		c.requireExpected(t, o)
		reference.recordChange(c)
		outcomes = append(outcomes, o)
		states = append(states, reference.readState())
	}

	for name, w := range ways {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, binary)
			for i, c := range changes {
				if w.hasDryRun {
					before := s.readState()
					assert.Equal(t, outcomes[i], s.write(w.write, c, dryRun), "dry run: %s", c)
					require.Equal(t, before, s.readState(), "dry run: %s", c)
				}
				assert.Equal(t, outcomes[i], s.write(w.write, c, commit), "%s", c)
				s.recordChange(c)
				require.Equal(t, states[i], s.readState(), "%s", c)
			}
			require.Len(t, s.written, len(model.Kinds()), "the way itself must write every kind")
		})
	}
}

func TestChangesCoverEveryKind(t *testing.T) {
	covered := map[model.Kind][]string{}
	exists := map[model.ID]bool{}
	for _, c := range loadChanges(t) {
		id := c.id()
		switch {
		case c.Error != "":
			covered[id.Kind] = append(covered[id.Kind], "reject")
			continue
		case c.Delete != "":
			covered[id.Kind] = append(covered[id.Kind], "delete")
		case exists[id]:
			covered[id.Kind] = append(covered[id.Kind], "update")
		default:
			covered[id.Kind] = append(covered[id.Kind], "create")
		}
		exists[id] = c.Delete == ""
	}
	for _, kind := range model.Kinds() {
		assert.Subset(t, covered[kind], []string{"create", "update", "delete", "reject"}, "testdata/changes.yaml lacks a change of kind %s", kind)
	}
}

// way is a way to write, for TestAllWaysToWriteAgree.
type way struct {
	write     writeFunc
	hasDryRun bool
}

// writeFunc makes a change, or returns inexpressible.
type writeFunc func(*site, change, mode) *outcome

var inexpressible = &outcome{}

type mode bool

const (
	commit mode = false
	dryRun mode = true
)

// change is one entry of testdata/changes.yaml, which describes the fields.
type change struct {
	Put, Delete             string
	Spec, Labels            map[string]any
	Running                 bool
	Command                 []string
	Request                 *request
	Traffic, Warning, Error string
}

func loadChanges(t *testing.T) (changes []change) {
	file, err := os.Open("testdata/changes.yaml")
	require.NoError(t, err)
	defer file.Close()
	decoder := yaml.NewDecoder(file)
	decoder.KnownFields(true)
	require.NoError(t, decoder.Decode(&changes))
	return changes
}

func (c change) id() model.ID {
	id, _ := model.ParseID(cmp.Or(c.Put, c.Delete))
	return id
}

func (c change) String() string {
	if c.Delete != "" {
		return "delete " + c.Delete
	}
	return "put " + c.Put + " " + toJSON(c.Spec)
}

func (c change) document() map[string]any {
	id := c.id()
	metadata := map[string]any{"name": id.Name}
	if id.VPC != "" {
		metadata["vpc"] = id.VPC
	}
	if c.Labels != nil {
		metadata["labels"] = c.Labels
	}
	return map[string]any{"apiVersion": model.APIVersion, "kind": id.Kind, "metadata": metadata, "spec": c.Spec}
}

// requireExpected keeps all ways from agreeing on a wrong outcome.
func (c change) requireExpected(t *testing.T, o outcome) {
	check := func(expected string, lines []string) {
		if expected == "" {
			assert.Empty(t, lines, "%s", c)
		} else {
			assert.Contains(t, strings.Join(lines, "\n"), expected, "%s", c)
		}
	}
	check(c.Traffic, o.Traffic)
	check(c.Warning, o.Warnings)
	check(c.Error, o.Errors)
	require.Equal(t, c.Error == "", len(o.Errors) == 0, "%s", c)
}

// outcome is what a user is told about a change. Each list is sorted, and has no positions in the input.
type outcome struct {
	Traffic, Warnings, Errors []string
}

func (o *outcome) addImpacts(impacts []api.Impact) {
	for _, impact := range impacts {
		if impact.ReachSkipped != "" {
			o.Traffic = append(o.Traffic, impact.ReachSkipped)
		}
		if impact.Reach != nil {
			o.addTraffic(impact.Reach.Exposure.String() + impact.Reach.String())
		}
	}
}

var trafficLine = regexp.MustCompile(`(?m)^ *([-+~] .* -> |note: ).*$`)

func (o *outcome) addTraffic(text string) {
	o.Traffic = append(o.Traffic, trafficLine.FindAllString(text, -1)...)
}

func (o *outcome) addDiagnostics(diagnostics diag.Diagnostics) {
	for _, d := range diagnostics {
		if d.Severity == diag.LevelError {
			o.Errors = append(o.Errors, d.Problem)
		} else if !strings.HasPrefix(d.Problem, "before OVN ") { // the changes expect the same on every version
			o.Warnings = append(o.Warnings, d.Problem)
		}
	}
}

var position = regexp.MustCompile(` \((\S*:\d+(:\d+)?|line \d+, column \d+|in the input|in the database)\)`)

func (o *outcome) normalize(c change) {
	for i, problem := range o.Errors {
		if c.Error != "" && strings.Contains(problem, c.Error) {
			o.Errors[i] = c.Error // the provider explains some errors in terms of HCL
		}
	}
	if len(o.Errors) > 0 { // only some ways also show what a rejected change would have done
		o.Traffic = nil
		o.Warnings = nil
	}
	for _, lines := range []*[]string{&o.Traffic, &o.Warnings, &o.Errors} {
		for i, line := range *lines {
			(*lines)[i] = strings.TrimSpace(position.ReplaceAllString(line, ""))
		}
		slices.Sort(*lines)
		*lines = slices.Compact(*lines)
	}
}

// site is an installation that one way writes to.
type site struct {
	t       *testing.T
	ctx     context.Context
	binary  string
	sandbox *sandbox.Sandbox
	server  *program.Server
	db      *nbdb.Client
	// desired has the latest accepted change of each resource that exists.
	desired map[model.ID]change
	// written has the kinds of the changes that the way could express.
	written map[model.Kind]bool
}

// newSite starts no ovn-northd, so that the test decides which guests are running.
func newSite(t *testing.T, binary string) *site {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(15*time.Minute))
	t.Cleanup(cancel)
	box := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	db, err := nbdb.Dial(ctx, nbdb.Options{Remotes: box.NB()})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	server := program.Serve(t, binary, "--nb", box.NB())
	return &site{t: t, ctx: ctx, binary: binary, sandbox: box, server: server, db: db,
		desired: map[model.ID]change{}, written: map[model.Kind]bool{}}
}

// write makes a change in one way. If that way cannot express the change, it uses a command that can.
func (s *site) write(write writeFunc, c change, m mode) outcome {
	o := write(s, c, m)
	switch {
	case o != inexpressible:
		s.written[c.id().Kind] = true
	case c.Delete == "":
		o = applyFiles(s, c, m)
	default:
		o = s.runWrite(direct, m, "", "delete", string(c.id().Kind), qualifiedName(c.id()))
	}
	o.normalize(c)
	return *o
}

// recordChange updates the desired state after a change, and starts the guest if the change says so.
func (s *site) recordChange(c change) {
	if c.Error == "" {
		s.desired = s.desiredAfter(c)
	}
	if c.Running {
		_, err := s.sandbox.NBCtl(s.ctx, "set", "Logical_Switch_Port", qualifiedName(c.id()), "up=true")
		require.NoError(s.t, err)
	}
}

// readState returns the stored specs and the rows as text.
func (s *site) readState() string {
	var queries []nbdb.Query
	for _, table := range translate.Tables() {
		queries = append(queries, nbdb.Query{Table: table})
	}
	tables, err := s.db.Select(s.ctx, queries...)
	require.NoError(s.t, err)
	var rows strings.Builder
	require.NoError(s.t, nbdump.Write(&rows, nbdb.Fragment{Rows: slices.Concat(tables...)}))
	resources, err := engine.New(s.db, "default", "test").Export(s.ctx, model.AllVPCs)
	require.NoError(s.t, err)
	var specs strings.Builder
	for _, r := range resources {
		specs.WriteString(toJSON(model.NewDocument(r)) + "\n")
	}
	// Each site begins to record connections at another time.
	return specs.String() + regexp.MustCompile(translate.KeyRecordingSince+" = .*").ReplaceAllString(rows.String(), translate.KeyRecordingSince)
}

func (s *site) writeFile(name, content string) {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.sandbox.Dir(), name), []byte(content), 0o600))
}

// parseResponse reads the JSON of a result, a plan, a written resource or an error.
func (s *site) parseResponse(data []byte) *outcome {
	var body struct {
		VPCs        []api.VPCResult
		Impacts     []api.Impact
		Diagnostics diag.Diagnostics
	}
	require.NoError(s.t, json.Unmarshal(data, &body), "%s", data)
	o := &outcome{}
	o.addImpacts(body.Impacts)
	for _, vpc := range body.VPCs {
		o.addImpacts(vpc.Impacts())
	}
	o.addDiagnostics(body.Diagnostics)
	return o
}

// desiredAfter returns the desired state with a change.
func (s *site) desiredAfter(c change) map[model.ID]change {
	desired := maps.Clone(s.desired)
	if c.Delete != "" {
		delete(desired, c.id())
	} else {
		desired[c.id()] = c
	}
	return desired
}

// qualifiedName returns VPC/NAME, or NAME for a resource outside any VPC.
func qualifiedName(id model.ID) string { return strings.TrimPrefix(id.VPC+"/"+id.Name, "/") }

func toJSON(value any) string {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err) // the values come from YAML with string keys
	}
	return string(data)
}
