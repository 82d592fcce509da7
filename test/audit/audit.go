// Package audit replays the transaction log of a northbound database and checks
// the project's invariants in every committed state.
//
// It is an oracle for the core, so it shares only the model and the translation
// with it. It has its own definition of the storage format, and decodes and
// compares rows by itself. A new kind needs no change here.
package audit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Kind names an invariant.
type Kind string

// The invariants.
const (
	Record     Kind = "record"     // every record is valid
	Reference  Kind = "reference"  // every resource that a record requires exists
	Quota      Kind = "quota"      // no limit of an offering is exceeded
	Claim      Kind = "claim"      // the claim rows equal the records' claims, and each has one holder
	Rows       Kind = "rows"       // the owned OVN rows equal the translation of the records
	Membership Kind = "membership" // owned rows are in exactly the sets that the translation puts them in
	Address    Kind = "address"    // no two ports of a VPC have the same IP address
	MAC        Kind = "mac"        // no two ports or distributed floating IPs on a switch have the same MAC
	Public     Kind = "public"     // no two VPCs have the same address on an external network
	Shared     Kind = "shared"     // each port of a public address belongs to one service, to SNAT or to a floating IP's target
	Overlap    Kind = "overlap"    // no two router ports of a VPC have overlapping networks
	Unmanaged  Kind = "unmanaged"  // a transaction that changes managed data changes nothing else
)

// Violation is a broken invariant.
type Violation struct {
	Transaction Transaction // that introduced it
	Kind        Kind
	Problem     string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s: %s: %s", v.Transaction, v.Kind, v.Problem)
}

// Report is the result of an audit.
type Report struct {
	States int // the number of committed states
	// Violations lists each violation once, however long it lasted. It excludes Damage.
	Violations []Violation
	// Damage lists the violations that ovn-nbctl introduced. Tests use it to break things on purpose.
	Damage []Violation
	// Standing lists all violations in the last state.
	Standing []Violation
}

// Check audits the log in a northbound database file.
func Check(path string) (*Report, error) {
	c := &checker{
		state:  state{rows: map[string]*row{}},
		graphs: map[string]*model.Graph{}, fragments: map[resourceKey]*fragment{}, readers: index[readKey, model.ID]{},
		wantRows: index[string, *row]{}, wantEdges: index[string, *nbdb.Edge]{}, forbiddenEdges: index[string, *nbdb.Edge]{},
		holders: index[addressKey, string]{}, routerPorts: index[scope, string]{}, externalSwitches: map[externalSwitch]bool{},
		floatingSets: map[string]string{},
		macs:         newMACIndex(), standing: map[any]map[finding]Violation{},
	}
	if err := ReadLog(path, c.checkTransaction); err != nil {
		return nil, err
	}
	for _, violations := range c.standing {
		c.report.Standing = slices.AppendSeq(c.report.Standing, maps.Values(violations))
	}
	slices.SortFunc(c.report.Standing, func(a, b Violation) int { return cmp.Compare(a.String(), b.String()) })
	return &c.report, nil
}

// checker checks successive states. It repeats only the checks whose input has changed.
type checker struct {
	state
	tx Transaction // the current one

	graphs    map[string]*model.Graph // the records, by owner
	fragments map[resourceKey]*fragment
	readers   index[readKey, model.ID]
	wantRows  index[string, *row]       // by UUID
	wantEdges index[string, *nbdb.Edge] // by the UUID of the row with the set
	dirty     map[string]bool           // UUIDs of the rows to compare in this state

	forbiddenEdges index[string, *nbdb.Edge] // like wantEdges

	holders          index[addressKey, string] // UUIDs of ports
	routerPorts      index[scope, string]
	externalSwitches map[externalSwitch]bool
	floatingSets     map[string]string // UUIDs, by the reference in a match, such as "$ovnvpc.shop._fip.internet"
	macs             macIndex

	standing map[any]map[finding]Violation // by subject
	report   Report
}

func (c *checker) checkTransaction(tx Transaction) error {
	changes, err := c.replay(tx)
	if err != nil {
		return fmt.Errorf("%s: %w", tx, err)
	}
	tx.rows, tx.schema = nil, nil // violations keep the transaction
	c.tx, c.dirty = tx, map[string]bool{}
	c.report.States++
	c.checkRecords(changes)
	for _, x := range changes {
		c.dirty[cmp.Or(x.before, x.after).uuid] = true
	}
	for _, uuid := range sortedKeys(c.dirty) {
		c.setFindings(uuid, append(c.compareRow(uuid), c.compareSets(c.rows[uuid])...))
	}
	c.checkPorts(changes)
	c.checkMACs(changes)
	c.checkPublicAddresses(changes)
	c.checkUnmanaged(changes)
	return nil
}

// finding is a violation without its transaction.
type finding struct {
	kind    Kind
	problem string
}

type findings []finding

func (f *findings) add(kind Kind, format string, args ...any) {
	*f = append(*f, finding{kind, fmt.Sprintf(format, args...)})
}

// setFindings replaces the findings about a subject, and reports those that are new.
func (c *checker) setFindings(subject any, found findings) {
	previous := c.standing[subject]
	delete(c.standing, subject)
	if len(found) == 0 {
		return
	}
	c.standing[subject] = map[finding]Violation{}
	for _, f := range found {
		v, known := previous[f]
		if !known {
			v = c.addViolation(f)
		}
		c.standing[subject][f] = v
	}
}

func (c *checker) addViolation(f finding) Violation {
	v := Violation{c.tx, f.kind, f.problem}
	if strings.HasPrefix(c.tx.Comment, "ovn-nbctl:") {
		c.report.Damage = append(c.report.Damage, v)
	} else {
		c.report.Violations = append(c.report.Violations, v)
	}
	return v
}

func (r *row) String() string {
	return r.table + " " + cmp.Or(r.label(translate.KeyKey), r.name(), r.uuid)
}

// describe names an expected or existing row.
func (c *checker) describe(uuid string) string {
	if r := cmp.Or(c.wantedRow(uuid), c.rows[uuid]); r != nil {
		return r.String()
	}
	return uuid
}
