package northd_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

// TestRandomChangesNeedNoRecompute checks ovn-northd's incremental engine. After each change, a forced recompute
// must leave the southbound database as it is. A difference is a bug of ovn-northd, which needs an
// entry in northdBugs of package engine.
func TestRandomChangesNeedNoRecompute(t *testing.T) {
	changes := testflag.Cases(30, 2000)
	if testflag.Full() {
		changes = testflag.Cases(150, 2000)
	}
	// A recompute also resets the state of ovn-northd. A series finds the bugs that only a later change reveals.
	t.Run("EachChange", func(t *testing.T) { newRandomWalk(t, 1).run(changes) })
	t.Run("Series", func(t *testing.T) {
		testflag.LongOnly(t)
		newRandomWalk(t, 10).run(changes)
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
	w.requireProcessed(w.t, w.sandbox) // the first increment may overtake the runs that follow a change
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

	unchecked   []string // the descriptions of the changes since the last recompute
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
	return w
}

// run creates the candidates one by one, makes a number of random changes, and deletes one by one what is left.
func (w *randomWalk) run(changes int) {
	for len(w.readSpecs()) < len(w.candidates) {
		specs := w.readSpecs()
		c := w.pickCandidate(func(c candidate) bool { return specs[c.id] == nil })
		specs[c.id] = c.spec
		w.tryChange("create "+c.id.String(), func() (*api.Result, error) { return w.applySpecs(specs) })
	}
	w.startGuests()
	for end := w.changes + changes; w.changes < end; {
		if w.tryRandomChange() && oracle.Chance(w.random, 10) {
			w.startGuests()
		}
	}
	for specs := w.readSpecs(); len(specs) > 0; specs = w.readSpecs() {
		w.tryDelete(w.pickCandidate(func(c candidate) bool { return specs[c.id] != nil }).id, false)
	}
	w.check()

	version := labtest.Version(w.t)
	w.t.Logf("OVN %s: %d changes, of which %d were incremental", version, w.changes, w.incremental)
	if version != "23.03" { // which recomputes for every change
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
	recomputes := w.sb.countRecomputes()
	result, err := write()
	if _, isRejected := errors.AsType[*api.InvalidError](err); isRejected {
		return false
	}
	require.NoError(w.t, err, description)
	if !slices.ContainsFunc(result.VPCs, func(v api.VPCResult) bool { return v.Committed > 0 }) {
		return false
	}
	w.recordChange(description, recomputes)
	return true
}

func (w *randomWalk) tryDelete(id model.ID, cascade bool) bool {
	return w.tryChange("delete "+id.String(), func() (*api.Result, error) { return w.Delete(w.ctx, []model.ID{id}, cascade, api.WaitSB) })
}

func (w *randomWalk) startGuests() {
	recomputes := w.sb.countRecomputes()
	w.sb.startGuests()
	w.recordChange("start all guests", recomputes)
}

// recordChange counts a change, and checks it when it is time. recomputes is the count of recomputes before the change.
func (w *randomWalk) recordChange(description string, recomputes int) {
	w.settle()
	w.changes++
	if w.sb.countRecomputes() == recomputes {
		w.incremental++
	}
	w.unchecked = append(w.unchecked, fmt.Sprint(w.changes, ": ", description))
	if len(w.unchecked) == w.changesPerCheck {
		w.check()
	}
}

func (w *randomWalk) check() {
	if differences := w.recompute(); differences != nil {
		w.t.Errorf("after these changes:\n%s\na recompute has changed the southbound database:\n%s",
			strings.Join(w.unchecked, "\n"), strings.Join(differences, "\n"))
	}
	w.unchecked = nil
}

// tryRandomChange edits one resource, or sometimes several resources of a VPC in one transaction.
func (w *randomWalk) tryRandomChange() bool {
	specs := w.readSpecs()
	first := w.pickCandidate(func(candidate) bool { return true })
	if specs[first.id] != nil && oracle.Chance(w.random, 5) {
		return w.tryDelete(first.id, true)
	}
	edits := []string{w.editSpec(specs, first)}
	if first.id.VPC != "" && oracle.Chance(w.random, 40) {
		for range 1 + w.random.IntN(3) {
			edits = append(edits, w.editSpec(specs, w.pickCandidate(func(c candidate) bool { return c.id.VPC == first.id.VPC })))
		}
	}
	return w.tryChange(strings.Join(edits, "; "), func() (*api.Result, error) { return w.applySpecs(specs) })
}

// editSpec creates, changes or deletes a resource in specs, and returns a description.
func (w *randomWalk) editSpec(specs map[model.ID]object, c candidate) string {
	description := "change " + c.id.String()
	patches := 1
	switch {
	case specs[c.id] == nil:
		description = "create " + c.id.String()
		specs[c.id] = maps.Clone(c.spec)
		patches = w.random.IntN(3)
	case oracle.Chance(w.random, 8):
		delete(specs, c.id)
		return "delete " + c.id.String()
	}
	for range patches {
		patch := oracle.Pick(w.random, c.patches...)
		description += " " + oracle.Format(patch)
		maps.Copy(specs[c.id], patch)
	}
	maps.DeleteFunc(specs[c.id], func(_ string, value any) bool { return value == nil })
	return description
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

// applySpecs makes the VPCs consist of the given resources.
func (w *randomWalk) applySpecs(specs map[model.ID]object) (*api.Result, error) {
	var documents oracle.Manifest
	for _, c := range w.candidates {
		if spec, exists := specs[c.id]; exists {
			documents = append(documents, oracle.NewDocument(string(c.id.Kind), c.id.VPC, c.id.Name, spec))
		}
	}
	set, found := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(documents.String())})
	if err := api.Invalid(found); err != nil {
		return nil, err
	}
	return w.Apply(w.ctx, set, true, api.WaitSB)
}
