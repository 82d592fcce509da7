package drift_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// readInterceptor calls a function before each read.
type readInterceptor struct {
	nbdb.Database
	before func()
}

func (i readInterceptor) Select(ctx context.Context, queries ...nbdb.Query) ([][]nbdb.Row, error) {
	if len(queries) > 0 {
		i.before()
	}
	return i.Database.Select(ctx, queries...)
}

// beforeEachRead returns a fixture that calls fn before each of its reads.
func (f *fixture) beforeEachRead(fn func()) *fixture {
	other := *f
	other.Engine = f.With(f.Options)
	other.NB = readInterceptor{f.NB, fn}
	return &other
}

// toggler returns a function that creates a resource if it is missing, and deletes it otherwise.
func (f *fixture) toggler(id, spec string) func() {
	exists := false
	return func() {
		if exists {
			f.NoError(f.cascade(id))
		} else {
			f.NoError(f.apply(document(id, spec)))
		}
		exists = !exists
	}
}

func TestWritesBetweenAllReadsCauseNoDrift(t *testing.T) {
	testflag.FullOnly(t)
	runDirectAndCached(t, func(f, writer *fixture) {
		f.NoError(writer.apply(document("VPC peer", "cidrs: [10.1.0.0/16]") + document("Peering v/peer", "peer: peer")))
		for _, c := range []struct{ id, spec string }{
			{"Attachment v/new", "tier: db"},
			{"Gateway peer/g", "network: net"},
			{"Peering peer/v", "peer: v"},
			{"ExternalNetwork new", "physicalNetwork: q, cidrs: [198.51.100.0/24], chassis: [a]"},
		} {
			toggle := writer.toggler(c.id, c.spec)
			for range 2 { // so that each read meets both states
				found, err := f.beforeEachRead(toggle).TrafficDrift(f.ctx, []string{model.SharedScope, "peer", "v"})
				f.NoError(err)
				f.Empty(found, c.id)
				toggle()
			}
		}
	})
}

// A VPC that is read by UUID does not change its own entries when its peer ends their link.
func TestPeerEndsTheLinkAfterItWasScanned(t *testing.T) {
	testflag.FullOnly(t)
	runDirectAndCached(t, func(f, writer *fixture) {
		f.NoError(writer.apply(document("VPC peer", "cidrs: [10.1.0.0/16]") + document("Peering v/peer", "peer: peer")))
		changePeer := writer.toggler("Tier peer/t", "cidrs: [10.1.0.0/24]")
		reads := 0
		for last := 1; reads >= last-1; last++ { // until the link outlasts the check
			f.NoError(writer.apply(document("Peering peer/v", "peer: v")))
			reads = 0
			found, err := f.beforeEachRead(func() {
				reads++
				if reads == 3 && last > 3 { // after the entries were read, so that the peer must be scanned
					changePeer()
				}
				if reads == last {
					f.NoError(writer.cascade("Peering peer/v"))
				}
			}).TrafficDrift(f.ctx, []string{"peer", "v"})
			f.NoError(err)
			f.Empty(found, "the link ended before read %d", last)
		}
	})
}

func TestSteadyAttachesCauseNoDrift(t *testing.T) {
	runDirectAndCached(t, func(f, writer *fixture) {
		var sets []*model.Set
		for i := range 3 {
			sets = append(sets, f.load(document(fmt.Sprint("Attachment v/a", i), "tier: db")))
		}
		var stop atomic.Bool
		var writes atomic.Int64
		done := make(chan error, 1)
		go func() {
			var err error
			for i := 0; err == nil && !stop.Load(); i = (i + 1) % len(sets) {
				_, attachErr := writer.Apply(f.ctx, sets[i], false, api.WaitNone)
				_, detachErr := writer.Delete(f.ctx, []model.ID{parseID(fmt.Sprint("Attachment v/a", i))}, false, api.WaitNone)
				err = errors.Join(attachErr, detachErr)
				writes.Add(1)
			}
			done <- err
		}()
		defer func() {
			stop.Store(true)
			f.NoError(<-done)
		}()

		rounds := testflag.Size(5, 40)
		for round := 0; len(done) == 0 && (round < rounds || writes.Load() < int64(rounds)); round++ {
			command, pass, analysis := f.checkInEachWay("v")
			f.Empty(command + pass + analysis)
		}
	})
}
