package bench

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const (
	// serverTimeout is the time after which the server ends a request.
	serverTimeout = 30 * time.Second
	// guestInterval is the time between the starts and stops of guests in a busy VPC.
	guestInterval = 200 * time.Millisecond
)

// measureCompany measures one large VPC at two sizes, each on its own OVN.
func (s *suite) measureCompany(b *testing.B) {
	sizes := []company{
		{guests: 500, applications: 16, expectations: 10},
		{guests: 3000, applications: 48, expectations: 40, blocklist: 2000},
	}

	var results table
	addCell := func(name, value string) {
		if i := slices.IndexFunc(results, func(row []string) bool { return row[0] == name }); i >= 0 {
			results[i] = append(results[i], value)
		} else {
			results = append(results, []string{name, value})
		}
	}
	for _, size := range sizes {
		// A sub-benchmark stops its OVN and its server when it ends.
		b.Run(fmt.Sprint(size.guests), func(b *testing.B) {
			c := &companyCloud{cloud: startCloud(b, s.path), company: size.scaled()}
			c.populate(func() { c.Run(c.buildSpecs(), "apply", "-f", "-") })
			for _, row := range c.measure() {
				addCell(row[0], row[1])
			}
		})
	}
	if len(results) > 0 {
		s.tables = append(s.tables, results)
	}
}

// companyCloud is a cloud whose only VPC is that of a company.
type companyCloud struct {
	*cloud
	company
	addedGuests int
	addedRules  []string // of the group a0-app
}

// measure returns a table with two columns.
func (c *companyCloud) measure() table {
	runs := scale(3)
	withReport := c.server.With(api.ChangeOptions{Report: true})

	// The expectations name the group of these guests.
	attach := c.measureRequests(runs, func() ([]api.Impact, error) {
		_, err := c.server.Create(c.b.Context(), c.newGuest(0), client.CreateOptions{})
		return nil, err
	})
	reportedAttach := c.measureRequests(runs, func() ([]api.Impact, error) {
		stored, err := withReport.Create(c.b.Context(), c.newGuest(0), client.CreateOptions{})
		if err != nil {
			return nil, err
		}
		return stored.Impacts, nil
	})

	newRule := allowFromGroup("a0-web", "8999")
	plan := c.measureRequests(runs, func() ([]api.Impact, error) { return c.planGroup("a0-app", append(c.listAppRules(0), newRule)...) })
	apply := c.measureRequests(runs, c.addRule)
	verify := c.measureRequests(1, func() ([]api.Impact, error) {
		_, err := c.server.Verify(c.b.Context(), nil, companyVPC)
		return nil, err
	})
	reach := c.measureRequests(1, func() ([]api.Impact, error) {
		_, err := c.server.Reach(c.b.Context(), nil, api.ReachOptions{VPC: companyVPC, OmitProtocols: true})
		return nil, err
	})
	planForAll := c.measureRequests(1, func() ([]api.Impact, error) {
		return c.planGroup("base", companyBaseRules, allowFromGroup("monitor", "9101"))
	})
	for _, result := range []requestResults{attach, reportedAttach, plan, apply, verify, reach, planForAll} {
		assert.Empty(c.b, result.errs)
	}
	recompute := c.measureNorthd(func() { c.controlNorthd("inc-engine/recompute") })

	// In a busy VPC, failures are a result, and do not fail the benchmark.
	stopGuests := c.startAndStopGuests()
	defer stopGuests()
	busyApply := c.measureRequests(runs, c.addRule)
	guests := stopGuests()

	return table{
		{"one large VPC", fmt.Sprintf("%d guests, %d groups", c.guests, c.countGroups())},
		{"attach by REST", attach.formatCPU()},
		{"attach with its report", reportedAttach.formatCPUAndReports()},
		{"plan of a rule for one application", plan.formatCPUAndReports()},
		{"apply of that rule", apply.formatCPUAndReports()},
		{"the same in a busy VPC", busyApply.formatCPUAndReports()},
		{"busy VPC: failed changes", fmt.Sprintf("%d of %d", busyApply.countFailures(), runs)},
		{"busy VPC: failed attaches and detaches", fmt.Sprintf("%d of %d", guests.failures, len(guests.elapsed))},
		{"busy VPC: slowest attach or detach, elapsed", formatSeconds(slices.Max(guests.elapsed))},
		{"plan of a rule for all guests", planForAll.formatCPUAndReports()},
		{"verify", verify.formatCPU()},
		{"reach", reach.formatCPU()},
		{"server: peak memory", fmt.Sprintf("%.0f MB", c.serverProcess().readPeakResidentBytes(c.b)/1e6)},
		{"ovn-northd: peak memory", fmt.Sprintf("%.0f MB", c.northd.readPeakResidentBytes(c.b)/1e6)},
		{"ovn-northd: attach", attach.northdCPU.String()},
		{"ovn-northd: rule", apply.northdCPU.String()},
		{"ovn-northd: full recompute", formatSeconds(recompute)},
	}
}

// newGuest returns an attachment with a new name, for the role "app" of an application.
func (c *companyCloud) newGuest(application int) *model.Resource {
	c.addedGuests++
	id := model.ID{Kind: model.KindAttachment, VPC: companyVPC, Name: fmt.Sprint("new-", c.addedGuests)}
	return model.Placeholder(id).WithSpec(&model.AttachmentSpec{
		Tier:           fmt.Sprintf("d%d-app", application%companyDepartments),
		SecurityGroups: []string{"base", formatGroupName(application, "app")},
	})
}

func (c *companyCloud) loadGroup(name string, rules ...string) *model.Set {
	set, diags := manifest.Load(manifest.Input{Name: "group.yaml", Data: []byte(buildCompanyGroup(name, rules...))})
	require.Empty(c.b, diags)
	return set
}

func (c *companyCloud) planGroup(name string, rules ...string) ([]api.Impact, error) {
	plan, err := c.server.Plan(c.b.Context(), c.loadGroup(name, rules...), false)
	if err != nil {
		return nil, err
	}
	require.Len(c.b, plan.VPCs, 1)
	return plan.VPCs[0].Impacts(), nil
}

// addRule applies the group a0-app with one more rule. Like the CLI, it requests the report.
func (c *companyCloud) addRule() ([]api.Impact, error) {
	c.addedRules = append(c.addedRules, allowFromGroup("a0-web", fmt.Sprint(9000+len(c.addedRules))))
	set := c.loadGroup("a0-app", slices.Concat(c.listAppRules(0), c.addedRules)...)
	result, err := c.server.With(api.ChangeOptions{Report: true}).Apply(c.b.Context(), set, false, api.WaitNone)
	if err != nil {
		return nil, err
	}
	return result.Impacts(), nil
}

// guestResults describes the attaches and detaches in a busy VPC.
type guestResults struct {
	elapsed  samples
	failures int
}

// startAndStopGuests attaches and detaches guests of the application a1 in the background, one at a time.
// The returned function ends that. It may be called repeatedly.
func (c *companyCloud) startAndStopGuests() (stop func() guestResults) {
	var results guestResults
	send := func(request func() error) (err error) {
		results.elapsed.measure(func() { err = request() })
		if err != nil {
			results.failures++
		}
		time.Sleep(guestInterval)
		return err
	}

	stopping := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		for {
			guest := c.newGuest(1)
			err := send(func() error {
				_, err := c.server.Create(c.b.Context(), guest, client.CreateOptions{})
				return err
			})
			if err == nil {
				_ = send(func() error { // send counts the failure
					_, err := c.server.DeleteOne(c.b.Context(), guest.ID(), client.WriteOptions{})
					return err
				})
			}

			select {
			case <-stopping:
				return
			default:
			}
		}
	})
	return sync.OnceValue(func() guestResults {
		close(stopping)
		group.Wait()
		return results
	})
}

// requestResults describes the runs of one request, including those that failed.
type requestResults struct {
	serverCPU, northdCPU samples
	keptReports          int
	timeouts             int
	errs                 []error // other than timeouts
}

// measureRequests sends a request repeatedly, and lets ovn-northd finish after each run.
func (c *companyCloud) measureRequests(runs int, request func() ([]api.Impact, error)) (results requestResults) {
	isSkipped := func(impact api.Impact) bool { return impact.ReachSkipped != "" }
	run := func() {
		start := time.Now()
		before := c.serverProcess().readCPUSeconds(c.b)
		impacts, err := request()
		results.serverCPU = append(results.serverCPU, c.serverProcess().readCPUSeconds(c.b)-before)

		switch {
		case err != nil && time.Since(start) >= serverTimeout:
			results.timeouts++
		case err != nil:
			results.errs = append(results.errs, err)
		case !slices.ContainsFunc(impacts, isSkipped):
			results.keptReports++
		}
	}

	for range runs {
		northdCPU := c.measureNorthd(run)
		results.northdCPU = append(results.northdCPU, northdCPU)
	}
	return results
}

func (r requestResults) countFailures() int { return r.timeouts + len(r.errs) }

func (r requestResults) formatCPU() string {
	if r.timeouts > 0 {
		return fmt.Sprintf("%s, %d of %d timed out", r.serverCPU, r.timeouts, len(r.serverCPU))
	}
	return r.serverCPU.String()
}

func (r requestResults) formatCPUAndReports() string {
	return fmt.Sprintf("%s, %d of %d reports kept", r.formatCPU(), r.keptReports, len(r.serverCPU))
}
