package model

import (
	"slices"
	"strings"
)

// Claim is a value that only one resource may hold, such as an IP address.
//
// Each kind lists its claims in its method claims. A Validator rejects a value that another resource holds.
// The store also inserts a row whose UUID follows from the value, so if two writers take the same value at the
// same moment, the second transaction fails.
type Claim struct {
	// Within is the resource in which the value is unique. The zero ID stands
	// for the whole installation.
	Within ID
	// Type is the category of the value, such as "mac". All claims of one type must have the same kind
	// in Within.
	Type  string
	Value string

	// Advisory claims only steer allocation. Several resources may hold one.
	Advisory bool
	// Shareable lets the Versioned resources of one VPC hold the value together, if all their claims on it are shareable.
	Shareable bool
	// DelayReuse makes the store remember the value after its release. Allocation then gives it back to the same
	// resource, and to others last.
	DelayReuse bool

	// Field is the path of the field that holds the value.
	Field string

	// isAddress is set if Value is an IP or MAC address by which the holder can be looked up.
	isAddress bool
	// role says for which purpose the holder gets the value back.
	role valueRole
	// problem and fix describe a conflict. problem is a format with one verb for the value, and
	// the name of the other holder is appended to it.
	problem string
	fix     string
	// derivedFrom is the claim from which this value follows, as a default MAC follows from an address. If
	// another resource holds both values, only the conflict of that claim is reported.
	derivedFrom *Claim
}

// IsWithinShared reports whether the value belongs to a Shared resource, so that all VPCs compete for it.
func (c Claim) IsWithinShared() bool { return c.Within.Kind.Lifecycle() == Shared }

// Key returns a string that identifies the claim within an installation.
func (c Claim) Key() string {
	if c.Within == (ID{}) {
		return c.Type + "/" + c.Value
	}
	return c.Type + "/" + c.Within.Scope() + "/" + c.Within.Name + "/" + c.Value
}

// claimer is a Spec with unique values.
type claimer interface{ claims(r *Resource) []Claim }

// Claims returns the unique values that the resource holds.
func (r *Resource) Claims() []Claim {
	var claims []Claim
	if spec, ok := r.Spec.(claimer); ok {
		claims = slices.DeleteFunc(spec.claims(r), func(c Claim) bool { return c.Value == "" || !isValid(r, c.Field) })
	}

	if r.Request != "" {
		claims = append(claims, r.RequestClaim())
	}
	return claims
}

// HasAddress reports whether the resource holds an IP or MAC address, given in its canonical form.
func (r *Resource) HasAddress(address string) bool {
	return slices.ContainsFunc(r.Claims(), func(c Claim) bool { return c.isAddress && c.Value == address })
}

// RequestClaim returns the claim on the resource's idempotency key.
func (r *Resource) RequestClaim() Claim {
	key, _, _ := strings.Cut(r.Request, " ") // the key is the first word
	return Claim{Type: "request", Value: r.Kind.Plural() + "/" + r.Metadata.VPC + "/" + key,
		problem: "idempotency key %s was already used to create", fix: "use another idempotency key"}
}

// PortClaim returns the claim on the name of a logical switch port.
func PortClaim(name string) Claim { return Claim{Type: "port", Value: name} }

// StoredClaims returns the claims for which a resource of the graph has a row in the database. The
// row of a shareable claim belongs to its first holder. r may be nil.
func (g *Graph) StoredClaims(r *Resource) []Claim {
	if r == nil {
		return nil
	}

	precedes := func(holder ID) bool { return CompareIDs(holder, r.ID()) < 0 }
	return slices.DeleteFunc(r.Claims(), func(c Claim) bool {
		if c.Advisory {
			return true
		}
		return c.Shareable && slices.ContainsFunc(g.Holders(c), precedes)
	})
}
