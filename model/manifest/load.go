// Package manifest reads resources from YAML and JSON documents, and writes them as YAML.
//
// Unlike a general-purpose decoder, it continues after an error and reports every problem with its
// file, line, column and field path. It limits nesting, alias expansion and the number of
// diagnostics, so it can be used on untrusted input.
//
// Start with [Load]. An input, such as a file from read.go, passes these steps:
//
//  1. It is split at "---" into chunks, and each chunk is parsed into a tree of YAML nodes, which is called a
//     document (parse.go, json.go, syntax_error.go, document.go).
//  2. A document that would be too expensive to parse or traverse is rejected (size.go, complexity.go).
//  3. A decoder fills each resource from the tree (list.go, decode.go, restriction.go), and keeps its positions (position.go).
//  4. Package model checks the resource on its own.
//
// load_one.go and assignment.go use the same steps for a single resource, from a request or from --set flags.
package manifest

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// Input is the content of a file or request body, in YAML or JSON. Its encoding is UTF-8, or UTF-16 with a byte order mark.
type Input struct {
	Name string // shown in diagnostics: a path, "<stdin>", or empty
	Data []byte
}

// MaxRequestDocuments limits the documents of a request, and the resources in them.
const MaxRequestDocuments = 50_000

// Load decodes resources, applies their defaults and checks each of them individually. A document is
// either a resource or a list: [...], {"items": [...]}, or the kind List of Kubernetes. The diagnostics are sorted by position.
//
// The set is never nil. It includes invalid resources, so that model.Validate can find the remaining
// problems. If there are errors, the set must not be used for anything else. After a fatal diagnostic,
// the set may lack resources and should not be validated.
func Load(inputs ...Input) (*model.Set, diag.Diagnostics) {
	l := newLoader()
	for _, input := range inputs {
		l.loadInput(input)
	}
	return l.set, l.finish()
}

// LoadRequest is like Load for the body of a request. It has lower limits, such as MaxRequestDocuments, and
// returns an error if the context ends.
func LoadRequest(ctx context.Context, input Input) (*model.Set, diag.Diagnostics, error) {
	l := newLoader()
	l.limits = requestLimits
	l.canceled = func() bool { return ctx.Err() != nil }
	l.loadInput(input)
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	return l.set, l.finish(), nil
}

// finish returns the sorted diagnostics.
func (l *loader) finish() diag.Diagnostics {
	l.diags.Sort()
	if l.limitReached() {
		l.diags = append(l.diags, diag.Diagnostic{
			Severity: diag.LevelError,
			Problem:  fmt.Sprintf("too many problems: stopped reading after %d", diag.MaxReported),
			Fix:      "fix the problems above and try again",
			Fatal:    true,
		})
	}
	return l.diags
}

// loader accumulates the resources and diagnostics of all inputs.
type loader struct {
	set        *model.Set
	diags      diag.Diagnostics
	fieldCache map[reflect.Type][]string // see fieldNames
	aliased    volume                    // what aliases have added to the documents so far

	limits           limits
	tooManyDocuments bool
	canceled         func() bool
}

func newLoader() *loader {
	return &loader{
		set:        &model.Set{},
		fieldCache: make(map[reflect.Type][]string),
		limits:     fileLimits,
		canceled:   func() bool { return false },
	}
}

func (l *loader) report(diags ...diag.Diagnostic) {
	room := diag.MaxReported - len(l.diags)
	l.diags = append(l.diags, diags[:min(len(diags), room)]...)
}

func (l *loader) limitReached() bool { return len(l.diags) >= diag.MaxReported }

func (l *loader) shouldStop() bool { return l.limitReached() || l.tooManyDocuments || l.canceled() }

// checkDocumentCount reports whether the input may have that many documents. If not, loading stops.
func (l *loader) checkDocumentCount(file string, count int) bool {
	if count <= l.limits.documents {
		return true
	}
	l.tooManyDocuments = true
	l.report(l.limits.rejectDocuments(file)...)
	return false
}

func (l *loader) loadInput(input Input) {
	input.Data = textfile.Decode(input.Data)
	if diags := checkEncoding(input); diags != nil {
		l.report(diags...)
		return
	}

	chunks, diags := splitChunks(input, l.limits)
	if diags != nil {
		l.tooManyDocuments = true
		l.report(diags...)
		return
	}

	hasDocuments := false // "items: []" is a document, but comments are not
	for _, c := range chunks {
		if l.shouldStop() {
			return
		}
		docs, diags := c.parseDocuments()
		hasDocuments = hasDocuments || len(docs) > 0 || len(diags) > 0
		for _, doc := range docs {
			l.loadDocument(doc)
		}
		l.report(diags...)
	}

	if !hasDocuments {
		l.report(diag.Diagnostic{
			Severity: diag.LevelWarning, File: input.Name, Line: 1, Column: 1,
			Problem: problemNoResources, Fix: "check that this is the intended file",
		})
	}
}

// loadDocument loads a single resource or a list of resources.
func (l *loader) loadDocument(doc document) {
	d := l.newDecoder(doc)
	if l.shouldStop() || !d.checkComplexity() {
		return
	}

	if !isList(doc.root) {
		if l.checkDocumentCount(doc.file, len(l.set.Resources)+1) {
			l.loadResource(doc, "")
		}
		return
	}

	if !d.checkSeparated("") {
		return
	}
	items, path := d.decodeListItems()
	if !l.checkDocumentCount(doc.file, len(l.set.Resources)+len(items)) {
		return
	}

	for i, item := range items {
		if l.shouldStop() {
			return
		}
		doc.root = resolveAlias(item)
		items[i] = nil // frees the nodes of a long list while its resources are built
		l.loadResource(doc, fieldpath.Index(path, i))
	}
}

// loadResource decodes and checks a resource, and adds it to the set if its kind and name are known.
// itemPath is empty unless the resource is an item of a list.
func (l *loader) loadResource(doc document, itemPath string) {
	d := l.newDecoder(doc)
	if doc.root.Kind != yaml.MappingNode {
		d.rejectType(doc.root, itemPath, "a resource", "start with apiVersion: "+model.APIVersion)
		return
	}
	if !d.checkSeparated(itemPath) {
		return
	}

	r := d.decodeResource()
	if r == nil || l.limitReached() { // at the limit, r is only partly decoded
		return
	}
	l.report(r.FinishDecoding(d.undecoded)...)

	if r.Metadata.Name == "" {
		return
	}
	if first := l.set.Get(r.ID()); first != nil {
		l.report(r.FieldError("metadata.name", fmt.Sprintf("duplicate %s, first defined at %s", r.ID(), first.Source),
			"remove one of them"))
		return
	}
	l.set.Add(r)
}

// writeReportKeys returns the fields of api.WriteReport.
func writeReportKeys() []string { return []string{"diagnostics", "impacts", "pending"} }

// withoutKeys returns a mapping without some of its entries. It returns other nodes, and nil, as they are.
func withoutKeys(n *yaml.Node, keys ...string) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return n
	}

	rest := *n
	rest.Content = nil
	for entry := range slices.Chunk(n.Content, 2) {
		if !slices.Contains(keys, entry[0].Value) {
			rest.Content = append(rest.Content, entry...)
		}
	}
	return &rest
}

// decodeResource decodes the root mapping. It returns nil if the kind is missing or unknown.
// It ignores the read-only fields, including those of api.WriteReport, so that a response can be sent back as it is.
func (d *decoder) decodeResource() *model.Resource {
	known := []string{"apiVersion", "kind", "metadata", "spec", "status"}
	fields := make(map[string]*yaml.Node)
	for _, e := range d.mappingEntries(withoutKeys(d.doc.root, writeReportKeys()...), "") {
		switch value := resolveAlias(e.value); {
		case !slices.Contains(known, e.name):
			d.rejectUnknownField(e, "", known)
		case e.name == "spec" || !isNull(value): // strict kinds must see a null spec to reject it
			fields[e.name] = value
		}
	}

	// Decode the kind and the name first, so that the later diagnostics can name the resource.
	r := &model.Resource{Kind: d.decodeKind(fields["kind"]), Source: d.doc.newSource()}
	d.decodeInto(withoutKeys(fields["metadata"], "creationTimestamp", "version", "managers"), "metadata", &r.Metadata)

	// Every diagnostic repeats the names, so cut off huge ones. A truncated name is still too long to be valid.
	r.Metadata.Name = diag.Truncate(r.Metadata.Name)
	r.Metadata.VPC = diag.Truncate(r.Metadata.VPC)
	if r.Kind != "" && r.Metadata.Name != "" {
		d.resource = r.ID().String()
	}

	if r.Kind.Global() && r.Metadata.VPC != "" {
		r.Metadata.VPC = ""
		d.resource = r.ID().String()
		problem := fmt.Sprintf("must not be set for kind %s", r.Kind)
		d.reject(lookupKey(fields["metadata"], "vpc"), "metadata.vpc", problem, "remove the field")
	}
	d.checkAPIVersion(fields["apiVersion"])
	d.decodeManagers(fields["metadata"], r)

	info, ok := r.Kind.Info()
	if !ok {
		return nil
	}
	r.Spec = info.NewSpec()
	d.strict = info.Strict
	d.decodeInto(fields["spec"], "spec", r.Spec)
	r.Source.Explicit = listExplicit(r.Kind, fields["spec"])
	return r
}

// decodeKind returns the kind that n names. If there is none, it reports an error and returns "".
func (d *decoder) decodeKind(n *yaml.Node) model.Kind {
	var name string
	d.decodeInto(n, "kind", &name)
	if info, ok := model.Kind(name).Info(); ok {
		return info.Kind
	}

	var names []string
	for _, kind := range model.Kinds() {
		names = append(names, string(kind))
	}
	fix := diag.Suggest(name, names, "use one of "+strings.Join(names, ", "))
	if kind, ok := model.ParseKind(name); ok {
		fix = "use " + string(kind)
	}

	// If no case applies, the value is not a string, and decodeInto has reported that.
	switch {
	case n == nil:
		d.reject(d.doc.root, "kind", "is required", fix)
	case name != "":
		d.reject(n, "kind", "unknown kind "+diag.Quote(name), fix)
	case n.Kind == yaml.ScalarNode && n.Value == "":
		d.reject(n, "kind", "must not be empty", fix)
	}
	return ""
}

func (d *decoder) checkAPIVersion(n *yaml.Node) {
	switch {
	case n == nil:
		d.reject(d.doc.root, "apiVersion", "is required", "add apiVersion: "+model.APIVersion)
	case n.Kind != yaml.ScalarNode:
		d.rejectType(n, "apiVersion", "a string", "use "+model.APIVersion)
	case n.Value != model.APIVersion:
		d.reject(n, "apiVersion", "unsupported version "+diag.Quote(n.Value), "use "+model.APIVersion)
	}
}
