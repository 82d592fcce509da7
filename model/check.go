package model

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Check validates the fields of the resource, without regard to other resources. Package manifest
// has already checked the resources that it returns.
func (r *Resource) Check() diag.Diagnostics { return r.checkExcept(nil).diags }

// FinishDecoding normalizes and checks a newly decoded resource, which must have a Source. undecoded
// holds the paths of the fields for which the decoder has reported an error. Neither this method nor
// a Validator reports those fields again.
func (r *Resource) FinishDecoding(undecoded []string) diag.Diagnostics {
	r.Spec.normalize(r)
	c := r.checkExcept(undecoded)
	if c.oversized {
		r.Source.oversized = true
		c.diags.MarkFatal()
	}

	r.Source.invalid = slices.Clone(undecoded)
	for _, d := range c.diags.Errors() {
		r.Source.invalid = append(r.Source.invalid, d.Field)
	}
	return c.diags
}

func (r *Resource) checkExcept(undecoded []string) *checker {
	c := &checker{resource: r, undecoded: undecoded}
	c.checkMetadata()
	c.checkOwnership()
	c.checkRestrictions()
	r.Spec.checkFields(c)
	return c
}

// checker collects the diagnostics about the fields of one resource.
// It is the argument of the hook Spec.checkFields, and its methods are the checks that several kinds share. A
// field is named by its path, such as "spec.rules[2].ports". Checks that need other resources use a Validator
// instead.
type checker struct {
	resource  *Resource
	undecoded []string // paths of the fields that could not be decoded
	diags     diag.Diagnostics
	oversized bool // a field is so far over its size limit that validating the relations would be too slow
}

// report adds a diagnostic, unless it may be a consequence of a decoding error.
func (c *checker) report(d diag.Diagnostic) {
	if !fieldpath.OverlapsAny(d.Field, c.undecoded) {
		c.diags = append(c.diags, d)
	}
}

// reject adds an error about a field, unless the decoder has already reported that field.
func (c *checker) reject(field, problem, fix string) {
	// This repeats the test of report, because locating a field is expensive.
	if len(c.diags) < diag.MaxReported && !fieldpath.OverlapsAny(c.originalPath(field), c.undecoded) {
		c.diags = append(c.diags, c.resource.FieldError(field, problem, fix))
	}
}

func (c *checker) warn(field, problem, fix string) {
	c.report(c.resource.FieldWarning(field, problem, fix))
}

// decodedWithoutError reports whether the decoder has rejected none of the fields. An omitted field has no error.
//
// Checks use it to avoid a misleading second error. Suppose that a rule has "protocol: tpc" and ports. The decoder
// reports the typo, and leaves the default protocol, all. The user must not also be told to remove the ports.
func (c *checker) decodedWithoutError(fields ...string) bool {
	return !slices.ContainsFunc(fields, func(field string) bool { return fieldpath.OverlapsAny(c.originalPath(field), c.undecoded) })
}

// rejectOnError rejects the field if err is not nil.
func (c *checker) rejectOnError(field string, err error) {
	if err != nil {
		problem, fix := diag.SplitError(err)
		c.reject(field, problem, fix)
	}
}

// originalPath returns the path that a field had in the document, before normalization.
func (c *checker) originalPath(field string) string {
	if c.resource.Source == nil {
		return field
	}
	return c.resource.Source.originalPath(field)
}

// checkRequired checks that a string is set and well-formed.
func (c *checker) checkRequired(field, text string, rule syntax.Rule) {
	if text == "" {
		c.reject(field, "is required", "set a non-empty value")
	}
	c.checkOptional(field, text, rule)
}

// checkOptional checks that a string is empty or well-formed.
func (c *checker) checkOptional(field, text string, rule syntax.Rule) {
	if text != "" {
		c.rejectOnError(field, rule(text))
	}
}

// checkSize rejects a field whose size, in the given unit, exceeds limit.
func (c *checker) checkSize(field string, size, limit int, unit string) {
	if isFarOverLimit(size, limit) {
		c.oversized = true
	}
	if size > limit {
		c.reject(field, fmt.Sprintf("has %d %s", size, unit), fmt.Sprintf("use at most %d", limit))
	}
}

// checkSizePerFamily limits the length of a list per address family and reports whether it fits.
func (c *checker) checkSizePerFamily(field, noun string, addrs []netip.Addr, maxV4, maxV6 int) bool {
	v4, v6 := iputil.CountFamilies(addrs)
	c.checkSize(field, v4, maxV4, "IPv4 "+noun)
	c.checkSize(field, v6, maxV6, "IPv6 "+noun)
	return v4 <= maxV4 && v6 <= maxV6
}

// checkUnique rejects duplicates in a list. It ignores zero values, which have their own errors.
func checkUnique[T comparable](c *checker, field string, list []T) {
	var zero T
	seen := make(map[T]int, len(list))
	for i, value := range list {
		if first, ok := seen[value]; ok {
			problem := fmt.Sprintf("duplicate value %v, first listed at %s", value, c.originalPath(fieldpath.Index(field, first)))
			c.reject(fieldpath.Index(field, i), problem, "remove one of them")
		} else if value != zero {
			seen[value] = i
		}
	}
}

// checkNames checks a list of distinct names.
func (c *checker) checkNames(field string, names []string, limit int, rule syntax.Rule) {
	c.checkSize(field, len(names), limit, "entries")
	checkUnique(c, field, names)
	for i, name := range names {
		c.checkRequired(fieldpath.Index(field, i), name, rule)
	}
}

func (c *checker) checkRange(field string, value, lowest, highest int) {
	if value < lowest || value > highest {
		c.reject(field, fmt.Sprintf("%d is out of range", value), fmt.Sprintf("must be between %d and %d", lowest, highest))
	}
}

func (c *checker) checkMetadata() {
	meta := c.resource.Metadata
	c.checkRequired("metadata.name", meta.Name, syntax.DNSLabel)
	if !c.resource.Kind.Global() {
		c.checkRequired("metadata.vpc", meta.VPC, syntax.DNSLabel)
	}
	c.checkOptional("metadata.description", meta.Description, syntax.Description)

	annotationBytes := 0
	for _, key := range sortedKeys(meta.Annotations) {
		annotationBytes += len(key) + len(meta.Annotations[key])
		c.rejectOnError(fieldpath.Key("metadata.annotations", key), syntax.AnnotationKey(key))
	}
	c.checkSize("metadata.annotations", annotationBytes, MaxAnnotationBytes, "bytes")

	c.checkSize("metadata.labels", len(meta.Labels), MaxLabels, "labels")
	for _, key := range sortedKeys(meta.Labels) {
		field := fieldpath.Key("metadata.labels", key)
		if err := syntax.LabelKey(key); err != nil {
			c.rejectOnError(field, err)
		} else if err := syntax.LabelValue(meta.Labels[key]); err != nil {
			problem, fix := diag.SplitError(err)
			c.reject(field, problem, fix+"; put other text in metadata.annotations")
		}
	}
}

// The longest prefixes that have room for a gateway and a host.
const (
	maxBitsV4 = 30
	maxBitsV6 = 126
)

// prefixLengths has the shortest and the longest valid prefix of each IP family.
type prefixLengths struct{ minV4, maxV4, minV6, maxV6 int }

// subnetLengths returns the limits for a prefix that needs room for a gateway and a host.
func subnetLengths(minV4, minV6 int) prefixLengths {
	return prefixLengths{minV4: minV4, maxV4: maxBitsV4, minV6: minV6, maxV6: maxBitsV6}
}

// checkCIDRs checks spec.cidrs of a VPC, a tier or an external network.
func (c *checker) checkCIDRs(prefixes []netip.Prefix, lengths prefixLengths) {
	valid := make([]bool, len(prefixes))
	for i, p := range prefixes {
		if !p.IsValid() {
			continue
		}

		field := fieldpath.Index("spec.cidrs", i)
		if special, ok := iputil.FindSpecialRange(p); ok {
			c.reject(field, fmt.Sprintf("%s overlaps %s", p, special), "use private address space such as 10.0.0.0/8 or fd00::/8")
			continue
		}

		minBits := lengths.minV4
		maxBits := lengths.maxV4
		if p.Addr().Is6() {
			minBits = lengths.minV6
			maxBits = lengths.maxV6
		}
		if p.Bits() < minBits || p.Bits() > maxBits {
			c.reject(field, fmt.Sprintf("prefix length of %s is out of range", p),
				fmt.Sprintf("must be between /%d and /%d", minBits, maxBits))
			continue
		}

		valid[i] = true
		for j, other := range prefixes[:i] {
			if valid[j] && p.Overlaps(other) {
				c.reject(field, fmt.Sprintf("%s overlaps %s in spec.cidrs[%d]", p, other, j), "remove one of them")
				break
			}
		}
	}
}

// sortedKeys returns the keys of m in ascending order. The result is never nil.
func sortedKeys[V any](m map[string]V) []string {
	keys := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	slices.Sort(keys)
	return keys
}

// joinValues formats a list for a message. It shortens a list that is longer than any valid one.
func joinValues[T any](values []T) string {
	const limit = maxTierPrefixesV4 + maxTierPrefixesV6
	if len(values) > limit {
		return fmt.Sprintf("%s and %d more", joinValues(values[:limit]), len(values)-limit)
	}

	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = fmt.Sprint(value)
	}
	return strings.Join(texts, ", ")
}
