package northd_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestRandomChangesNeedNoRecompute checks ovn-northd's incremental engine. After each change, a forced recompute
// must leave the southbound database as it is. A difference is a bug of ovn-northd, which needs an
// entry in northdBugs of package engine.
func TestRandomChangesNeedNoRecompute(t *testing.T) {
	changes := testflag.Cases(40, 1000)
	// A recompute also resets the state of ovn-northd. A series finds the bugs that only a later change reveals.
	t.Run("EachChange", func(t *testing.T) { newRandomWalk(t, 1).run(changes) })
	t.Run("Series", func(t *testing.T) {
		testflag.LongOnly(t)
		newRandomWalk(t, 10).run(changes)
	})
	// A busy ovn-northd gets the commands of several tenants in one run.
	t.Run("Together", func(t *testing.T) {
		testflag.FullOnly(t)
		newRandomWalk(t, 1).runTogether(changes)
	})
}

// candidate is a resource that may exist. See testdata/resources.yaml.
type candidate struct {
	id      model.ID
	spec    object
	patches []object
}

func loadCandidates(t *testing.T) (candidates []candidate) {
	template, err := os.ReadFile("testdata/resources.yaml")
	require.NoError(t, err)
	for _, vpc := range []struct{ number, peer string }{{"1", "2"}, {"2", "1"}} {
		var entries []struct {
			Kind    model.Kind
			Names   []string
			Spec    object
			Patches []object
		}
		text := strings.NewReplacer("$N", vpc.number, "$PEER", vpc.peer).Replace(string(template))
		require.NoError(t, yaml.Unmarshal([]byte(text), &entries))
		for _, entry := range entries {
			for _, name := range entry.Names {
				id := model.ID{Kind: entry.Kind, Name: name}
				if !entry.Kind.Global() {
					id.VPC = "v" + vpc.number
				}
				if !slices.ContainsFunc(candidates, func(c candidate) bool { return c.id == id }) {
					candidates = append(candidates, candidate{id, entry.Spec, entry.Patches})
				}
			}
		}
	}
	for _, kind := range model.Kinds() {
		require.True(t, slices.ContainsFunc(candidates, func(c candidate) bool { return c.id.Kind == kind }), "add a candidate of kind %s", kind)
	}
	return candidates
}

// checkedWriter is a writer with hypervisors, which can compare the work of ovn-northd with a recompute.
type checkedWriter struct {
	writer
	t       *testing.T
	sandbox *sandbox.Sandbox
	sb      *southbound
}

func newCheckedWriter(t *testing.T) checkedWriter {
	s := labtest.NewTestSandbox(t, sandbox.Options{})
	w := checkedWriter{writer: newWriter(t, s), t: t, sandbox: s, sb: openSouthbound(t, s)}
	w.Rand = testflag.Rand(t.Name() + "/addresses").Uint64
	w.sb.addChassis()
	w.settle()
	return w
}

// settle waits until ovn-northd has processed all changes, including those that it has made itself.
func (w checkedWriter) settle() {
	w.t.Helper()
	w.requireProcessed(w.t, w.sandbox)
	w.requireProcessed(w.t, w.sandbox) // the first wait may end before the runs that follow a change
}

// recompute forces a recompute, and returns the lines of the southbound database that it has changed.
func (w checkedWriter) recompute() (differences []string) {
	before := w.sb.takeSnapshot()
	recomputes := w.sb.countRecomputes()
	w.sb.forceRecompute()
	w.settle()
	require.Greater(w.t, w.sb.countRecomputes(), recomputes)
	return w.sb.compare(before, w.sb.takeSnapshot())
}

// randomWalk makes random changes to two VPCs and the resources that they share.
type randomWalk struct {
	checkedWriter
	random     *rand.Rand
	candidates []candidate
	// changesPerCheck is the number of changes after which the walk forces a recompute.
	changesPerCheck int

	specs       map[model.ID]object // of the stored resources
	commands    []string            // the descriptions of the commands that ovn-northd has not processed yet
	unchecked   []string            // the descriptions of the changes since the last recompute
	changes     int
	incremental int // the changes that ovn-northd has processed without a recompute
}

func newRandomWalk(t *testing.T, changesPerCheck int) *randomWalk {
	w := &randomWalk{
		checkedWriter:   newCheckedWriter(t),
		random:          testflag.Rand(t.Name()),
		candidates:      loadCandidates(t),
		changesPerCheck: changesPerCheck,
	}
	w.OverrideExpectations = true
	w.NB = resumingDatabase{w.NB, w.sandbox}
	return w
}

// run creates the candidates one by one, makes a number of random changes, and deletes one by one what is left.
// Below the full level, it creates all candidates at once, and deletes none.
func (w *randomWalk) run(changes int) {
	if !testflag.Full() {
		w.inOneRun(w.createAll)
	}
	for len(w.specs) < len(w.candidates) {
		c := w.pickCandidate(func(c candidate) bool { return w.specs[c.id] == nil })
		w.inOneRun(func() { w.tryCreate(c) })
	}
	w.inOneRun(w.startGuests)

	for range changes {
		w.inOneRun(w.makeRandomChange)
		if oracle.Chance(w.random, 10) {
			w.inOneRun(w.startGuests)
		}
	}

	for testflag.Full() && len(w.specs) > 0 {
		w.inOneRun(w.deleteOne)
	}
	w.finish()
}

// deleteOne deletes a random resource that nothing uses. There may be none: for example, a tier can use an ACL
// whose rule names that tier. Then deleteOne deletes all resources together.
func (w *randomWalk) deleteOne() {
	ids := slices.SortedFunc(maps.Keys(w.specs), model.CompareIDs)
	for _, i := range w.random.Perm(len(ids)) {
		if w.tryDelete(ids[i], false) {
			return
		}
	}

	w.t.Logf("these resources are all in use: %v", ids)
	deleteAll := func() (*api.Result, error) { return w.Delete(w.ctx, ids, false, api.WaitNone) }
	require.True(w.t, w.tryChange("delete the rest", deleteAll))
}

// runTogether gives ovn-northd several commands in each run. Many random changes cause a recompute, which hides
// the bugs of the whole run. So a run has only one or two of them, and a guest that comes or goes in each VPC.
func (w *randomWalk) runTogether(runs int) {
	w.inOneRun(w.createAll)
	w.inOneRun(w.startGuests)

	for range runs {
		w.inOneRun(func() {
			w.makeRandomChange()
			w.toggleVisitors()
			if oracle.Chance(w.random, 30) {
				w.makeRandomChange()
			}
		})
	}
	w.finish()
}

func (w *randomWalk) createAll() {
	all := map[model.ID]object{}
	for _, c := range w.candidates {
		all[c.id] = c.spec
	}
	require.True(w.t, w.tryApply("create everything", all))
}

// toggleVisitors creates the attachment "visitor" in each VPC that lacks it, and usually deletes it in the others.
func (w *randomWalk) toggleVisitors() {
	for _, c := range w.candidates {
		if c.id.Name != "visitor" {
			continue
		}
		if w.specs[c.id] == nil {
			w.tryCreate(c)
		} else if oracle.Chance(w.random, 80) {
			w.tryDelete(c.id, false)
		}
	}
}

// finish checks the last changes, and requires that enough changes were incremental.
func (w *randomWalk) finish() {
	w.check()

	version := labtest.Version(w.t)
	w.t.Logf("OVN %s: %d changes, of which %d were incremental", version, w.changes, w.incremental)
	if version > "23.03" { // which recomputes for every change
		require.Greater(w.t, w.incremental, w.changes/10, "the test does not exercise the incremental engine")
	}
}

// pickCandidate returns a random candidate among those that match. It prefers candidates with many patches.
func (w *randomWalk) pickCandidate(matches func(candidate) bool) candidate {
	var weighted []candidate
	for _, c := range w.candidates {
		if matches(c) {
			weighted = append(weighted, slices.Repeat([]candidate{c}, len(c.patches))...)
		}
	}
	return oracle.Pick(w.random, weighted...)
}

// tryChange calls write, and reports whether that was valid and has changed something.
func (w *randomWalk) tryChange(description string, write func() (*api.Result, error)) bool {
	result, err := write()
	if _, isRejected := errors.AsType[*api.InvalidError](err); isRejected {
		return false
	}
	require.NoError(w.t, err, description)
	if !slices.ContainsFunc(result.VPCs, func(v api.VPCResult) bool { return v.Committed > 0 }) {
		return false
	}
	w.specs = w.readSpecs()
	w.commands = append(w.commands, description)
	return true
}

func (w *randomWalk) tryDelete(id model.ID, cascade bool) bool {
	return w.tryChange("delete "+id.String(), func() (*api.Result, error) { return w.Delete(w.ctx, []model.ID{id}, cascade, api.WaitNone) })
}

func (w *randomWalk) tryCreate(c candidate) {
	w.tryApply("create "+c.id.String(), map[model.ID]object{c.id: c.spec})
}

func (w *randomWalk) startGuests() {
	w.sb.startGuests()
	w.commands = append(w.commands, "start all guests")
}

// inOneRun stops ovn-northd while some commands run, unless a command has to wait for it.
// The commands count as one change, which is checked when it is time.
func (w *randomWalk) inOneRun(runCommands func()) {
	recomputes := w.sb.countRecomputes()
	w.commands = nil
	require.NoError(w.t, w.sandbox.Signal(w.ctx, "northd", syscall.SIGSTOP))
	runCommands()
	if len(w.commands) == 0 { // all were rejected
		require.NoError(w.t, w.sandbox.Signal(w.ctx, "northd", syscall.SIGCONT))
		return
	}
	w.settle()

	w.changes++
	if w.sb.countRecomputes() == recomputes {
		w.incremental++
	}
	w.unchecked = append(w.unchecked, fmt.Sprint(w.changes, ": ", strings.Join(w.commands, ", then ")))
	if len(w.unchecked) == w.changesPerCheck {
		w.check()
	}
}

func (w *randomWalk) check() {
	if differences := slices.DeleteFunc(w.recompute(), w.isAmbiguousInterval); len(differences) > 0 {
		w.t.Errorf("after these changes:\n%s\na recompute has changed the southbound database:\n%s",
			strings.Join(w.unchecked, "\n"), strings.Join(differences, "\n"))
	}
	w.unchecked = nil
}

// isAmbiguousInterval reports whether a difference is the interval of a monitor, in a VPC whose two load balancers
// disagree on it. If they share the monitor, ovn-northd may take either interval, and the plan warns about that.
func (w *randomWalk) isAmbiguousInterval(difference string) bool {
	match := intervalDifference.FindStringSubmatch(difference)
	if match == nil {
		return false
	}
	intervals := map[any]bool{}
	for id, spec := range w.specs {
		if check, ok := spec["healthCheck"].(map[string]any); ok && id.VPC == match[1] {
			intervals[check["interval"]] = true
		}
	}
	return len(intervals) > 1
}

var intervalDifference = regexp.MustCompile(`^[-+] Service_Monitor (\w+)/\S+: options: interval=\d+$`)

// makeRandomChange draws changes until one is valid.
func (w *randomWalk) makeRandomChange() {
	for isChanged := false; !isChanged; {
		isChanged = w.tryRandomChange()
	}
}

// tryRandomChange edits one resource, or sometimes several resources of a VPC together.
func (w *randomWalk) tryRandomChange() bool {
	first := w.pickCandidate(func(candidate) bool { return true })
	if w.specs[first.id] != nil && oracle.Chance(w.random, 10) {
		return w.tryDelete(first.id, oracle.Chance(w.random, 50))
	}
	picked := []candidate{first}
	if first.id.VPC != "" && oracle.Chance(w.random, 40) {
		for range 1 + w.random.IntN(3) {
			picked = append(picked, w.pickCandidate(func(c candidate) bool { return c.id.VPC == first.id.VPC }))
		}
	}
	edits := map[model.ID]object{}
	var descriptions []string
	for _, c := range picked {
		spec, description := w.drawEdit(c)
		edits[c.id] = spec
		descriptions = append(descriptions, description)
	}
	return w.tryApply(strings.Join(descriptions, "; "), edits)
}

// drawEdit returns the next spec of a candidate, or nil to delete it.
func (w *randomWalk) drawEdit(c candidate) (spec object, description string) {
	patches := 1
	switch {
	case w.specs[c.id] == nil:
		description = "create " + c.id.String()
		spec = maps.Clone(c.spec)
		patches = w.random.IntN(3)
	case oracle.Chance(w.random, 4):
		return nil, "delete " + c.id.String()
	default:
		description = "change " + c.id.String()
		spec = maps.Clone(w.specs[c.id])
	}
	for range patches {
		patch := oracle.Pick(w.random, c.patches...)
		description += " " + oracle.Format(patch)
		maps.Copy(spec, patch)
	}
	maps.DeleteFunc(spec, func(_ string, value any) bool { return value == nil })
	return spec, description
}

// readSpecs returns the specs of all stored resources.
func (w *randomWalk) readSpecs() map[model.ID]object {
	resources, err := w.Export(w.ctx, model.AllVPCs)
	require.NoError(w.t, err)
	specs := map[model.ID]object{}
	for _, r := range resources {
		text, err := json.Marshal(r.Spec)
		require.NoError(w.t, err)
		var spec object
		require.NoError(w.t, json.Unmarshal(text, &spec))
		specs[r.ID()] = spec
	}
	return specs
}

// tryApply applies new specs, of which nil stands for a deletion. A deletion prunes, and so also applies all other resources.
func (w *randomWalk) tryApply(description string, edits map[model.ID]object) bool {
	prune := slices.ContainsFunc(slices.Collect(maps.Values(edits)), func(spec object) bool { return spec == nil })
	var documents oracle.Manifest
	for _, c := range w.candidates {
		spec, isEdited := edits[c.id]
		if prune && !isEdited {
			spec = w.specs[c.id]
		}
		if spec != nil {
			documents = append(documents, oracle.NewDocument(string(c.id.Kind), c.id.VPC, c.id.Name, spec))
		}
	}
	return w.tryChange(description, func() (*api.Result, error) {
		set, found := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(documents.String())})
		if err := api.Invalid(found); err != nil {
			return nil, err
		}
		set.PruneIn = set.VPCs()
		return w.Apply(w.ctx, set, prune, api.WaitNone)
	})
}
