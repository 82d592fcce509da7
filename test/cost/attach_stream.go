package cost

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const (
	streamWriters = 4
	// requestLabel is the label that ties an attachment to the request that created it.
	requestLabel = "request"
)

// attachStream is a steady stream of attaches. The server chooses their names and addresses. No request has an
// idempotency key or is repeated, so a second attachment for one request is the server's fault.
type attachStream struct {
	t       testing.TB
	options ClusterOptions

	mu       sync.Mutex
	servers  []Server
	requests []attachRequest // in the order in which they ended
}

// attachRequest is a request that has ended.
type attachRequest struct {
	writer     int
	label      string // the value of requestLabel
	start, end time.Time
	created    *model.Resource // set if err is nil
	err        error
}

// addServer spreads the writers over one more server.
func (s *attachStream) addServer(server Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servers = append(s.servers, server)
}

// start starts the writers. stop waits for their last requests, and may be called repeatedly.
func (s *attachStream) start() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var writers sync.WaitGroup
	for writer := range streamWriters {
		writers.Go(func() {
			pause := s.options.AttachInterval * time.Duration(writer) / streamWriters // the writers take turns
			for n := 0; ; n++ {
				select {
				case <-ctx.Done():
					return
				case <-time.After(pause):
				}
				s.attach(writer, n)
				pause = s.options.AttachInterval
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

// vpcOf returns the VPC in which a writer attaches.
func (s *attachStream) vpcOf(writer int) string { return fmt.Sprint("vpc-", writer%s.options.VPCs) }

// attach sends the nth request of a writer, and records its result.
func (s *attachStream) attach(writer, n int) {
	s.mu.Lock()
	server := s.servers[writer%len(s.servers)]
	s.mu.Unlock()

	request := attachRequest{writer: writer, label: fmt.Sprintf("%d-%d", writer, n), start: time.Now()}
	stored, err := server.Create(s.t.Context(), &model.Resource{
		Kind:     model.KindAttachment,
		Metadata: model.Metadata{VPC: s.vpcOf(writer), Labels: map[string]string{requestLabel: request.label}},
		Spec:     &model.AttachmentSpec{Tier: "db", SecurityGroups: []string{"group-1"}},
	}, client.CreateOptions{})
	if err == nil {
		request.created = stored.Resource
	}
	request.err = err

	s.mu.Lock()
	defer s.mu.Unlock()
	request.end = time.Now()
	s.requests = append(s.requests, request)
}

func (s *attachStream) listRequests() []attachRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

// waitForAllWriters waits until each writer has started a new request that succeeded.
func (s *attachStream) waitForAllWriters() {
	now := time.Now()
	for writer := range streamWriters {
		isNewSuccess := func(r attachRequest) bool { return r.writer == writer && r.start.After(now) && r.err == nil }
		waitFor(s.t, "a successful attach", func() bool { return slices.ContainsFunc(s.listRequests(), isNewSuccess) })
	}
}

// summarize returns an event with the counts and the longest stall of the requests that ended in a period.
func (s *attachStream) summarize(start, end time.Time) (event ClusterEvent) {
	lastSuccess := start
	for _, r := range s.listRequests() {
		if r.end.Before(start) || r.end.After(end) {
			continue
		}
		event.Requests++
		if r.err != nil {
			event.Failures = append(event.Failures, r.err)
			continue
		}
		event.LongestStall = max(event.LongestStall, r.end.Sub(lastSuccess))
		lastSuccess = r.end
	}
	return event
}

// storedAttachment has the fields of an attachment that verify compares.
type storedAttachment struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct{ Addresses []netip.Addr }
}

// verify compares the database with the results of the requests, and the caches of the servers with the database.
// The stream must have stopped. A request that failed may or may not have been stored.
func (s *attachStream) verify(f *Fixture) {
	byRequest := map[string]storedAttachment{}
	for writer := range min(streamWriters, s.options.VPCs) {
		vpc := s.vpcOf(writer)
		out, _ := f.Run("", "get", "attachments", "--vpc", vpc, "-o", "json")
		var list struct{ Items []storedAttachment }
		require.NoError(s.t, json.Unmarshal([]byte(out), &list))

		var names []string
		holders := map[netip.Addr]string{}
		for _, stored := range list.Items {
			name := stored.Metadata.Name
			names = append(names, name)
			for _, address := range stored.Spec.Addresses {
				require.Empty(s.t, holders[address], "%s: %s also has the address %s", vpc, name, address)
				holders[address] = name
			}
			if label, ok := stored.Metadata.Labels[requestLabel]; ok {
				require.Zero(s.t, byRequest[label], "%s: request %s also created %s", vpc, label, name)
				byRequest[label] = stored
			}
		}
		for _, server := range s.servers {
			require.ElementsMatch(s.t, names, server.listAttachments(vpc), "%s: a server's cache differs from the database", vpc)
		}
		f.Run("", "drift", "--exit-code", vpc) // the rows match the records
	}

	for _, r := range s.listRequests() {
		if r.err != nil {
			continue
		}
		stored := byRequest[r.label]
		require.Equal(s.t, r.created.Metadata.Name, stored.Metadata.Name, "request %s was acknowledged, but is lost", r.label)
		require.Equal(s.t, r.created.Spec.(*model.AttachmentSpec).Addresses, stored.Spec.Addresses, "request %s", r.label)
	}
}

// listAttachments returns the names of a VPC's attachments.
func (s Server) listAttachments(vpc string) (names []string) {
	objects, err := s.Get(s.t.Context(), api.Filter{Kind: model.KindAttachment, VPC: vpc})
	require.NoError(s.t, err)
	for _, o := range objects {
		names = append(names, o.Resource.Metadata.Name)
	}
	return names
}
