package nb_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
)

const (
	ruleVPC        = "ruled"
	numRuleWriters = 6
	// maxRules is the number of rules per ACL above which a writer deletes one of its own.
	maxRules = 30
	// attachmentQuota is the limit that the VPC's offering sets.
	attachmentQuota = 5
)

// editedACLs returns the ACLs whose rules are edited by number. Over time they are applied to
// several tiers, one tier or none. A fourth ACL, "tail", receives the rules without a number.
func editedACLs() []string { return []string{"day", "night", "spare"} }

func aclID(name string) model.ID { return model.ID{Kind: model.KindACL, VPC: ruleVPC, Name: name} }

// ruleWorkload edits single ACL rules while faults are injected. Each writer has its own rule
// numbers, interleaved with those of the other writers.
type ruleWorkload struct {
	*fixture
	stopping atomic.Bool
	workers  sync.WaitGroup
	calls    atomic.Int64
	retries  atomic.Int64

	mu          sync.Mutex
	rules       map[string]map[int]model.Rule // acknowledged rules by ACL and number
	uncertain   map[string]bool               // descriptions of appended rules that may have been committed
	attachments map[string]bool               // acknowledged attachments
	peak        int                           // highest number of attachments at one time
	errs        []error
}

// startRuleWorkload creates a VPC and starts the workers that edit it.
func (f *fixture) startRuleWorkload() *ruleWorkload {
	f.t.Helper()
	text := resourceYAML("VPCOffering", "few", "", fmt.Sprintf("limits: {attachments: %d}", attachmentQuota)) +
		resourceYAML("VPC", ruleVPC, "", "cidrs: [10.30.0.0/16], offering: few")
	for _, name := range append(editedACLs(), "tail") {
		text += resourceYAML("ACL", name, ruleVPC, "rules: []")
	}
	for i, acl := range []string{"day", "day", "tail"} {
		text += resourceYAML("Tier", fmt.Sprintf("t%d", i), ruleVPC, fmt.Sprintf("cidrs: [10.30.%d.0/24], acl: %s", i, acl))
	}
	require.NoError(f.t, f.applyYAML(f.t.Context(), text))
	w := &ruleWorkload{fixture: f, rules: map[string]map[int]model.Rule{}, uncertain: map[string]bool{}, attachments: map[string]bool{}}
	for _, name := range editedACLs() {
		w.rules[name] = map[int]model.Rule{}
	}
	ctx := f.t.Context()
	for writer := range numRuleWriters {
		w.startWorker(func() error { return w.runRuleWriter(ctx, writer) })
	}
	w.startWorker(func() error { return w.runStructureWriter(ctx) })
	for writer := range 4 {
		w.startWorker(func() error { return w.runAttachmentWriter(ctx, writer) })
	}
	return w
}

func (w *ruleWorkload) startWorker(do func() error) {
	w.workers.Go(func() {
		if err := do(); err != nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.errs = append(w.errs, err)
		}
	})
}

// callAndCount is callWithFailover with a timeout and statistics.
func (w *ruleWorkload) callAndCount(ctx context.Context, do func(context.Context, *client.Client) error) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	attempts, err := w.callWithFailover(ctx, do)
	w.calls.Add(1)
	w.retries.Add(int64(attempts - 1))
	return attempts, err
}

func isStatus(err error, status int) bool {
	var httpErr *client.Error
	var notFound *api.NotFoundError
	return errors.As(err, &httpErr) && httpErr.Status == status || status == http.StatusNotFound && errors.As(err, &notFound)
}

// deletedByEarlierAttempt reports whether a retried deletion found nothing left to delete.
func deletedByEarlierAttempt(attempts int, err error) bool {
	return attempts > 1 && isStatus(err, http.StatusNotFound)
}

func equalRules(a, b model.Rule) bool { return reflect.DeepEqual(a, b) }

func newRule(number int, text string) model.Rule {
	r := model.Rule{Number: number, Action: model.Allow, Direction: model.Ingress, Protocol: "tcp", Description: text,
		Ports: []model.PortRange{{First: uint16(1 + random.IntN(60000)), Last: 60001}}}
	if random.IntN(4) == 0 {
		r.Tiers = []string{"t0", "t2"}
	}
	if random.IntN(4) == 0 {
		r.Direction = model.Egress
	}
	return r
}

// runRuleWriter adds, replaces and deletes the rules of one writer.
func (w *ruleWorkload) runRuleWriter(ctx context.Context, writer int) error {
	owned := map[string][]int{}
	for n := 0; !w.stopping.Load(); n++ {
		acl := editedACLs()[random.IntN(len(editedACLs()))]
		var err error
		switch roll := random.IntN(10); {
		case len(owned[acl]) > 0 && (roll < 2 || len(owned[acl]) > maxRules):
			i := random.IntN(len(owned[acl]))
			err = w.deleteRule(ctx, acl, owned[acl][i])
			owned[acl] = slices.Delete(owned[acl], i, i+1)
		case len(owned[acl]) > 0 && roll < 4:
			r := newRule(owned[acl][random.IntN(len(owned[acl]))], fmt.Sprintf("put %d-%d", writer, n))
			err = w.replaceRule(ctx, acl, r)
		case roll == 5:
			err = w.appendRule(ctx, "tail", fmt.Sprintf("appended %d-%d", writer, n))
		case roll == 6:
			err = w.addInvalidRule(ctx, acl, writer, n)
		default:
			r := newRule((1+random.IntN(300))*numRuleWriters+writer, fmt.Sprintf("added %d-%d", writer, n))
			if slices.Contains(owned[acl], r.Number) {
				continue
			}
			owned[acl] = append(owned[acl], r.Number)
			err = w.addRule(ctx, acl, r)
		}
		if err != nil {
			return fmt.Errorf("writer %d, call %d, ACL %s: %w", writer, n, acl, err)
		}
	}
	return nil
}

// recordRule records an acknowledged write. A nil rule records a deletion.
func (w *ruleWorkload) recordRule(acl string, number int, r *model.Rule) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r == nil {
		delete(w.rules[acl], number)
		return
	}
	w.rules[acl][number] = *r
}

func (w *ruleWorkload) addRule(ctx context.Context, acl string, r model.Rule) error {
	attempts, err := w.callAndCount(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.AddRule(ctx, aclID(acl), r, api.WaitNone)
		if isStatus(err, http.StatusConflict) { // an earlier attempt may have added the rule
			if stored, getErr := w.getRule(ctx, c, acl, r.Number); getErr == nil && equalRules(stored, r) {
				return nil
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("adding rule %d (%d attempts): %w", r.Number, attempts, err)
	}
	w.recordRule(acl, r.Number, &r)
	return nil
}

func (w *ruleWorkload) getRule(ctx context.Context, c *client.Client, acl string, number int) (model.Rule, error) {
	o, err := c.GetOne(ctx, aclID(acl))
	if err != nil {
		return model.Rule{}, err
	}
	for _, r := range o.Resource.Spec.(*model.ACLSpec).Rules {
		if r.Number == number {
			return r, nil
		}
	}
	return model.Rule{}, fmt.Errorf("rule %d not found", number)
}

func (w *ruleWorkload) replaceRule(ctx context.Context, acl string, r model.Rule) error {
	var got *client.StoredRule
	_, err := w.callAndCount(ctx, func(ctx context.Context, c *client.Client) (err error) {
		got, err = c.PutRule(ctx, aclID(acl), r, api.WaitNone)
		return err
	})
	if err != nil {
		return err
	}
	if got.Created { // checked outside the callback, whose errors are retried
		return fmt.Errorf("rule %d was created instead of replaced", r.Number)
	}
	w.recordRule(acl, r.Number, &r)
	return nil
}

func (w *ruleWorkload) deleteRule(ctx context.Context, acl string, number int) error {
	attempts, err := w.callAndCount(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.DeleteRule(ctx, aclID(acl), number, api.WaitNone)
		return err
	})
	if err != nil && !deletedByEarlierAttempt(attempts, err) {
		return fmt.Errorf("deleting rule %d (%d attempts): %w", number, attempts, err)
	}
	w.recordRule(acl, number, nil)
	return nil
}

// appendRule adds a rule without a number. The request is not idempotent, so it is sent only once.
func (w *ruleWorkload) appendRule(ctx context.Context, acl, description string) error {
	r := newRule(0, description)
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	got, err := w.clients[random.IntN(2)].AddRule(ctx, aclID(acl), r, api.WaitNone)
	w.calls.Add(1)
	switch {
	case err == nil:
		// No writer owns the assigned number, so delete the rule again.
		return w.removeAppended(ctx, acl, got.Rule, r)
	case faults.IsRetryable(err), isStatus(err, http.StatusConflict):
		w.mu.Lock()
		defer w.mu.Unlock()
		w.uncertain[description] = true
		return nil
	}
	return fmt.Errorf("appending: %w", err)
}

func (w *ruleWorkload) removeAppended(ctx context.Context, acl string, got, want model.Rule) error {
	want.Number = got.Number
	if !equalRules(got, want) {
		return fmt.Errorf("added rule %v, want %v", got, want)
	}
	return w.deleteRule(ctx, acl, got.Number)
}

// addInvalidRule checks that an invalid rule is rejected.
func (w *ruleWorkload) addInvalidRule(ctx context.Context, acl string, writer, n int) error {
	r := newRule(2_000_000+n*numRuleWriters+writer, "wrong")
	r.Tiers = []string{"nowhere"}
	_, err := w.callAndCount(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.AddRule(ctx, aclID(acl), r, api.WaitNone)
		return err
	})
	if err == nil {
		return errors.New("a rule that refers to a nonexistent tier was accepted")
	}
	return nil
}

// runStructureWriter switches a tier between ACLs, creates and deletes a tier, and relabels ACLs.
func (w *ruleWorkload) runStructureWriter(ctx context.Context) error {
	for n := 0; !w.stopping.Load(); n++ {
		acl := editedACLs()[n%3]
		var err error
		switch n % 5 {
		case 0:
			_, err = w.callAndCount(ctx, func(ctx context.Context, c *client.Client) error {
				_, err := c.Tiers().Patch(ctx, ruleVPC, "t1", map[string]any{"spec": map[string]any{"acl": acl}}, client.WriteOptions{})
				return err
			})
		case 1, 2:
			err = w.relabelACL(ctx, acl, n)
		case 3:
			err = w.applyWithRetry(ctx, resourceYAML("Tier", "extra", ruleVPC, "cidrs: [10.30.9.0/24], acl: "+acl))
		case 4:
			_, err = w.callAndCount(ctx, func(ctx context.Context, c *client.Client) error {
				_, err := c.DeleteOne(ctx, model.ID{Kind: model.KindTier, VPC: ruleVPC, Name: "extra"}, client.WriteOptions{})
				return err
			})
			if isStatus(err, http.StatusNotFound) {
				err = nil
			}
		}
		if err != nil {
			return fmt.Errorf("structure change %d: %w", n, err)
		}
		<-time.After(pollInterval)
	}
	return nil
}

func (w *ruleWorkload) applyWithRetry(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	err := w.applyYAML(ctx, text)
	for err != nil && ctx.Err() == nil {
		<-time.After(pollInterval)
		err = w.applyYAML(ctx, text)
	}
	return err
}

// relabelACL does a conditional read-modify-write of a whole ACL, which must not lose rules that
// were added concurrently.
func (w *ruleWorkload) relabelACL(ctx context.Context, acl string, n int) error {
	_, err := w.callAndCount(ctx, func(ctx context.Context, c *client.Client) error {
		o, err := c.GetOne(ctx, aclID(acl))
		if err != nil {
			return err
		}
		r := *o.Resource
		r.Metadata.Labels = map[string]string{"stamp": fmt.Sprint(n)}
		_, err = c.Put(ctx, &r, client.WriteOptions{Version: model.Version(o.Resource)})
		var precondition *client.PreconditionError
		if errors.As(err, &precondition) {
			return nil
		}
		return err
	})
	return err
}

// runAttachmentWriter creates and deletes attachments. Together the writers try to exceed the
// quota.
func (w *ruleWorkload) runAttachmentWriter(ctx context.Context, writer int) error {
	var owned []string
	for n := 0; !w.stopping.Load(); n++ {
		if len(owned) > 2 || len(owned) > 0 && random.IntN(2) == 0 {
			name := owned[0]
			owned = owned[1:]
			w.recordAttachment(name, false)
			attempts, err := w.callAndCount(ctx, func(ctx context.Context, c *client.Client) error {
				_, err := c.DeleteOne(ctx, model.ID{Kind: model.KindAttachment, VPC: ruleVPC, Name: name}, client.WriteOptions{})
				return err
			})
			if err != nil && !deletedByEarlierAttempt(attempts, err) {
				return fmt.Errorf("detach %s: %w", name, err)
			}
			continue
		}
		spec := model.NewSpec(model.KindAttachment).(*model.AttachmentSpec)
		spec.Tier = fmt.Sprintf("t%d", random.IntN(3))
		r := &model.Resource{Kind: model.KindAttachment, Metadata: model.Metadata{VPC: ruleVPC}, Spec: spec}
		var got *client.StoredResource
		_, err := w.callAndCount(ctx, func(ctx context.Context, c *client.Client) (err error) {
			got, err = c.Create(ctx, r, client.CreateOptions{IdempotencyKey: fmt.Sprintf("q%d-%d", writer, n)})
			return err
		})
		var overQuota *api.InvalidError
		switch {
		case errors.As(err, &overQuota):
		case err != nil:
			return fmt.Errorf("attach: %w", err)
		default:
			owned = append(owned, got.Resource.Metadata.Name)
			w.recordAttachment(got.Resource.Metadata.Name, true)
		}
	}
	return nil
}

func (w *ruleWorkload) recordAttachment(name string, exists bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !exists {
		delete(w.attachments, name)
		return
	}
	w.attachments[name] = true
	w.peak = max(w.peak, len(w.attachments))
}

// stopAndVerify stops the workload and asserts that the servers hold exactly the acknowledged
// writes.
func (w *ruleWorkload) stopAndVerify() {
	w.t.Helper()
	w.stopping.Store(true)
	w.workers.Wait()
	ctx := w.t.Context()
	require.NoError(w.t, errors.Join(w.errs...))
	require.LessOrEqual(w.t, w.peak, attachmentQuota)
	for i, c := range w.clients {
		for _, acl := range append(editedACLs(), "tail") {
			o, err := c.GetOne(ctx, aclID(acl))
			require.NoError(w.t, err)
			want := slices.SortedFunc(maps.Values(w.rules[acl]), func(a, b model.Rule) int { return cmp.Compare(a.Number, b.Number) })
			have := slices.DeleteFunc(slices.Clone(o.Resource.Spec.(*model.ACLSpec).Rules), func(r model.Rule) bool {
				return w.uncertain[r.Description]
			})
			require.True(w.t, slices.EqualFunc(want, have, equalRules), "server %d: %s has rules %v, want %v", i, acl, have, want)
		}
		objects, err := c.Get(ctx, api.Filter{Kind: model.KindAttachment, VPC: ruleVPC})
		require.NoError(w.t, err)
		names := map[string]bool{}
		for _, o := range objects {
			names[o.Resource.Metadata.Name] = true
		}
		require.Equal(w.t, w.attachments, names)
		h, err := c.History(ctx, ruleVPC)
		require.NoError(w.t, err)
		for j := range h.Entries[1:] {
			require.Equal(w.t, h.Entries[j].Number-1, h.Entries[j+1].Number)
		}
	}
	err := w.runCLI(ctx, "drift", "--exit-code")
	require.NoError(w.t, err)
	w.requireCleanLogs()
	w.t.Logf("%d calls, %d retries; rules %d, %d, %d; %d of unknown outcome; at most %d attachments", w.calls.Load(), w.retries.Load(),
		len(w.rules["day"]), len(w.rules["night"]), len(w.rules["spare"]), len(w.uncertain), w.peak)
}
