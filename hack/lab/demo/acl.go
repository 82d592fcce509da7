package demo

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

// ACLReplacement is the result of replacing a tier's ACL while a TCP stream to the tier is open.
type ACLReplacement struct {
	// AllowedReplies counts the replies received while switching between two ACLs that both allow
	// the stream.
	AllowedReplies int
	// MaxGap is the longest time between two of those replies.
	MaxGap time.Duration
	// DeniedReplies counts the replies received while the ACL denied the stream.
	DeniedReplies int
	// NewConnection is the outcome of a connection attempt while the ACL denied the stream.
	NewConnection lab.Outcome
	// Resumed reports whether the stream continued after the original ACL was restored.
	Resumed bool
}

const (
	streamPort = 8080
	// replaceRounds is the number of times the tier switches to allowACL and back.
	replaceRounds = 3
	// minReplies is the number of new replies that show that the stream is making progress.
	minReplies = 20
)

// The ACLs that the app tier switches between. allowACL permits the stream with different rules
// than originalACL, and denyACL permits only ICMP.
const (
	originalACL = "app"
	allowACL    = "demo-allow"
	denyACL     = "demo-deny"

	allowACLYAML = `apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: demo-allow, vpc: demo}
spec:
  rules:
    - {number: 700, protocol: tcp, ports: [8000-8999]}
    - {number: 800, protocol: icmp}`

	denyACLYAML = `apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: demo-deny, vpc: demo}
spec:
  rules:
    - {protocol: icmp}`
)

// showACLReplacement replaces the app tier's ACL during a TCP stream, and then restores the VPC.
func (r *runner) showACLReplacement(ctx context.Context) (result ACLReplacement, err error) {
	client, server, err := r.findGuestPair("web-1", "app-2")
	if err != nil {
		return result, err
	}
	r.printLine("%s streams messages to an echo server on %s, TCP port %d.", client.Name, server.Name, streamPort)
	r.printLine("\nCreate one ACL that allows the stream and one that denies it:")
	if err := errors.Join(r.applyYAML(ctx, allowACLYAML), r.applyYAML(ctx, denyACLYAML)); err != nil {
		return result, err
	}
	to := netip.AddrPortFrom(server.primaryAddress(), streamPort)
	stream, err := client.hypervisor.StartStream(ctx, client.Name, to)
	if err != nil {
		return result, err
	}
	err = r.switchACLs(ctx, client, to, stream, &result)
	if _, stopErr := stream.Stop(ctx); err == nil {
		err = stopErr
	}
	return result, errors.Join(err, r.restoreVPC(ctx))
}

func (r *runner) switchACLs(ctx context.Context, client *guest, to netip.AddrPort, stream *node.Measurement, result *ACLReplacement) error {
	r.printLine("\nSwitch the app tier between two ACLs that both allow the stream:")
	for range replaceRounds {
		for _, name := range []string{allowACL, originalACL} {
			if err := errors.Join(r.waitForReplies(ctx, stream), r.replaceACL(ctx, name)); err != nil {
				return err
			}
		}
	}
	if err := r.waitForReplies(ctx, stream); err != nil {
		return err
	}
	stats, err := stream.Stats(ctx)
	if err != nil {
		return err
	}
	result.AllowedReplies, result.MaxGap = stats.Received, stats.MaxGap
	r.printLine("Result: the connection survived %d replacements. %d of %d messages echoed so far; longest gap %v.",
		2*replaceRounds, stats.Received, stats.Sent, stats.MaxGap.Round(time.Millisecond))
	if err := r.denyStream(ctx, client, to, stream, result); err != nil {
		return err
	}
	r.printLine("\nSwitch back to the original ACL:")
	if err := errors.Join(r.replaceACL(ctx, originalACL), r.waitForReplies(ctx, stream)); err != nil {
		return err
	}
	result.Resumed = true
	r.printLine("Result: the same connection resumed.")
	return nil
}

// denyStream applies denyACL and measures its effect on the stream and on a new connection.
func (r *runner) denyStream(ctx context.Context, client *guest, to netip.AddrPort, stream *node.Measurement, result *ACLReplacement) error {
	r.printLine("\nSwitch to the ACL that denies the stream:")
	if err := r.replaceACL(ctx, denyACL); err != nil {
		return err
	}
	before, err := stream.Stats(ctx)
	if err != nil {
		return err
	}
	if result.NewConnection, err = client.hypervisor.Probe(ctx, client.Name, to); err != nil {
		return err
	}
	after, err := stream.Stats(ctx)
	if err != nil {
		return err
	}
	result.DeniedReplies = after.Received - before.Received
	r.printLine("Result: %d of %d messages echoed. New connection: %s.",
		result.DeniedReplies, after.Sent-before.Received, result.NewConnection)
	return nil
}

// replaceACL applies the named ACL to the app tier and waits until it takes effect.
func (r *runner) replaceACL(ctx context.Context, name string) error {
	err := r.runCommand(ctx, "patch", "tier", r.vpc+"/app", "--set", "acl="+name, "--wait", "hv")
	return errors.Join(err, r.revalidateFlows(ctx))
}

// waitForReplies waits until the stream has received minReplies more replies.
func (r *runner) waitForReplies(ctx context.Context, stream *node.Measurement) error {
	before, err := stream.Stats(ctx)
	if err != nil {
		return err
	}
	return waitUntil(ctx, "the TCP stream receives replies", func(ctx context.Context) (bool, error) {
		stats, err := stream.Stats(ctx)
		return stats.Received >= before.Received+minReplies, err
	})
}
