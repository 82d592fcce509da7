package api_test

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// generator builds random requests. It reuses ETags and continue tokens from responses.
type generator struct {
	*rand.Rand
	doc            *document
	etags          []string
	continueTokens []string
}

// request is a generated HTTP request.
type request struct {
	op     *operation // nil if the method and path are not documented
	method string
	path   string
	query  []string // escaped name=value pairs
	header http.Header
	body   []byte
	echoID bool // the response must have the same X-Request-Id
}

func (r *request) requestURI() string {
	if len(r.query) == 0 {
		return r.path
	}
	return r.path + "?" + strings.Join(r.query, "&")
}

// oneOf returns a random choice.
func oneOf[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// withChance returns true with the given probability.
func (g *generator) withChance(percent int) bool { return g.IntN(100) < percent }

// randomString returns a value for the named string parameter.
func (g *generator) randomString(name string) string {
	if seen := map[string][]string{"If-Match": g.etags, "continue": g.continueTokens}[name]; len(seen) > 0 && g.withChance(70) {
		return oneOf(g, seen...)
	}
	if known := sampleValues()[name]; known != nil {
		return oneOf(g, known...).(string)
	}
	return "x"
}

// spareChassis is in no sample, so it is never the last chassis of a network.
const spareChassis = "spare"

// baselineRequest applies the resources that other requests refer to. It is sent repeatedly,
// because random requests delete many of them.
func (g *generator) baselineRequest() *request {
	op := g.doc.Paths["/v1/apply"]["post"]
	items := []any{}
	add := func(kind string, metadata, spec map[string]any) {
		items = append(items, map[string]any{"apiVersion": "ovn-vpc/v1", "kind": kind, "metadata": metadata, "spec": spec})
	}
	// The network has a segment that no sample uses. Only one VPC has a gateway, so that the other can get one.
	add("ExternalNetwork", map[string]any{"name": "public"},
		map[string]any{"physicalNetwork": "baseline", "cidrs": []string{"203.0.113.0/24"}, "chassis": []string{"hv1", "hv2", spareChassis}})
	add("Gateway", map[string]any{"vpc": "v1", "name": "g1"}, map[string]any{"network": "public"})
	for _, vpc := range sampleNames("VPC") {
		add("VPC", map[string]any{"name": vpc}, map[string]any{"cidrs": []string{"10.10.0.0/16", "fd00:10::/48"}})
		for _, name := range sampleNames("ACL")[:2] {
			add("ACL", map[string]any{"vpc": vpc, "name": name},
				map[string]any{"defaults": map[string]any{"ingress": "allow"}, "rules": []any{map[string]any{"number": 2}, map[string]any{"number": 20}}})
		}
		for i, name := range sampleNames("Tier")[:2] {
			add("Tier", map[string]any{"vpc": vpc, "name": name}, map[string]any{"cidrs": sampleValues()["TierSpec.cidrs"][i : i+1]})
		}
		add("AddressGroup", map[string]any{"vpc": vpc, "name": "ag1"}, map[string]any{})
		add("SecurityGroup", map[string]any{"vpc": vpc, "name": "sg1"}, map[string]any{})
		add("Route", map[string]any{"vpc": vpc, "name": "r1"}, map[string]any{"destination": "172.31.0.0/16", "blackhole": true})
		for _, name := range sampleNames("Attachment")[:3] {
			add("Attachment", map[string]any{"vpc": vpc, "name": name}, map[string]any{"tier": "web"})
		}
	}
	return &request{op: op, method: op.method, path: op.path, header: http.Header{"Content-Type": {jsonType}},
		body: mustEncode(jsonType, map[string]any{"items": items})}
}

// vpcRequest returns a request without a body for the path of a VPC, followed by suffix.
func (g *generator) vpcRequest(method, vpc, suffix string, query ...string) *request {
	op := g.doc.Paths["/v1/vpcs/{vpc}"+suffix][method]
	return &request{op: op, method: op.method, path: "/v1/vpcs/" + vpc + suffix, query: query, header: http.Header{}}
}

// replaceVPCRequest changes a VPC if it has the ETag of the last response. A random version would never match.
func (g *generator) replaceVPCRequest(op *operation, vpc string) *request {
	r := g.unconfirmedRequest(vpc)
	r.op, r.path, r.query = op, op.path, []string{"version=" + strings.Trim(g.etags[len(g.etags)-1], `"`)}
	return r
}

// unconfirmedRequest makes a change to a VPC that is rolled back unless it is confirmed.
func (g *generator) unconfirmedRequest(vpc string) *request {
	r := g.baselineRequest()
	r.query = []string{"confirmWithin=5s"}
	r.body = mustEncode(jsonType, map[string]any{"apiVersion": "ovn-vpc/v1", "kind": "VPC",
		"spec":     map[string]any{"cidrs": []string{"10.10.0.0/16", "fd00:10::/48"}},
		"metadata": map[string]any{"name": vpc, "labels": map[string]any{"a": strconv.Itoa(g.IntN(1000000))}}})
	return r
}

// validRequest returns a random request that conforms to the OpenAPI document.
func (g *generator) validRequest(op *operation) *request {
	r := &request{op: op, method: op.method, header: http.Header{}}
	kind, nameKind := g.doc.resourceKind(op), g.doc.resourceKind(op)
	if op.isRuleOperation() {
		nameKind = "ACL"
	}
	id := map[string]string{}
	var parts []string
	for part := range strings.SplitSeq(op.path, "/") {
		if field, ok := strings.CutPrefix(part, "{"); ok {
			field = strings.TrimSuffix(field, "}")
			fieldKind := map[string]string{"vpc": "VPC", "tier": "Tier", "name": nameKind}[field]
			if part = oneOf(g, "1", "2", "3", "20"); field != "number" {
				part = oneOf(g, sampleNames(fieldKind)...)
			}
			id[field] = part
		}
		parts = append(parts, part)
	}
	r.path = strings.Join(parts, "/")
	if kind == "VPC" && id["vpc"] != "" {
		id = map[string]string{"name": id["vpc"]}
	}
	g.addParameters(r)
	if len(op.RequestBody.Content) > 0 {
		g.addBody(r, kind, id)
	}
	if g.withChance(10) {
		r.header.Set("Accept", oneOf(g, yamlType, jsonType, "*/*", "application/*;q=0.5, text/html"))
	}
	if g.withChance(10) {
		r.header.Set("X-Request-Id", "request/"+string(rune('a'+g.IntN(26))))
		r.echoID = true
	}
	return r
}

// addParameters adds a random subset of the operation's query and header parameters.
func (g *generator) addParameters(r *request) {
	for _, p := range r.op.Parameters {
		if p.In == "path" || !p.Required && !g.withChance(15) || p.Name == "timeout" ||
			(p.Name == "prune" || p.Name == "pruneIn" || p.Name == "confirmWithin") && g.withChance(70) {
			continue
		}
		value := ""
		switch {
		case len(p.Schema.Enum) > 0:
			value = oneOf(g, p.Schema.Enum...).(string)
		case p.Schema.allowsType("boolean"):
			value = oneOf(g, "true", "false")
		case p.Schema.allowsType("integer"):
			value = oneOf(g, "1", "2", "1000")
		case p.Name == "labels":
			value = oneOf(g, "a=b", "a=c,example.com/x=")
		default:
			value = g.randomString(p.Name)
		}
		if p.In == "header" {
			r.header.Set(p.Name, value)
			continue
		}
		r.query = append(r.query, p.Name+"="+url.QueryEscape(value))
		if p.Name == "wait" { // keep the wait short: nothing propagates without ovn-northd
			r.query = append(r.query, "timeout="+g.randomString("timeout"))
		}
	}
}

// addBody adds a body in one of the media types that the operation accepts.
func (g *generator) addBody(r *request, kind string, id map[string]string) {
	media := oneOf(g, slices.Sorted(maps.Keys(r.op.RequestBody.Content))...)
	r.header.Set("Content-Type", media)
	s := r.op.RequestBody.Content[media].Schema
	var body any
	switch {
	case r.method == http.MethodPatch:
		body = g.randomPatch(kind)
	case kind != "":
		body = g.randomResource(kind, id)
	case s.Ref == "" && len(s.OneOf) > 0: // the operation accepts a list of resources
		items := []any{}
		for range g.IntN(4) {
			items = append(items, g.randomResource(string(oneOf(g, model.Kinds()...)), nil))
		}
		body = map[string]any{"items": items}
		if media == yamlType {
			r.body = encodeYAMLStream(items)
			return
		}
	default:
		body = g.randomValue(s, "", "")
		if rule, ok := body.(map[string]any); ok && r.op.isRuleOperation() && (r.method == http.MethodPut || g.withChance(50)) && g.withChance(90) {
			delete(rule, "number") // the server takes the number from the path or assigns one
		}
	}
	r.body = mustEncode(media, body)
}

func mustEncode(media string, value any) []byte {
	marshal := json.Marshal
	if media == yamlType {
		marshal = yaml.Marshal
	}
	data, err := marshal(value)
	if err != nil {
		panic(err) // generated values can always be encoded
	}
	return data
}

func encodeYAMLStream(items []any) []byte {
	var out []byte
	for _, item := range items {
		out = append(append(out, "---\n"...), mustEncode(yamlType, item)...)
	}
	return out
}

// randomResource returns a resource document. id holds the name and VPC from the URL path, which
// the document may omit. If id is nil, the document identifies the resource itself.
func (g *generator) randomResource(kind string, id map[string]string) map[string]any {
	metadata, document := map[string]any{}, map[string]any{}
	if g.withChance(20) {
		metadata["labels"] = g.randomValue(nil, "", "labels")
		metadata["annotations"], metadata["description"] = metadata["labels"], g.randomString("description")
	}
	if id == nil || g.withChance(30) {
		document["apiVersion"], document["kind"] = "ovn-vpc/v1", kind
	}
	for field, from := range map[string]string{"name": kind, "vpc": "VPC"} {
		global := field == "vpc" && model.Kind(kind).Global()
		switch {
		case global:
		case id == nil:
			metadata[field] = oneOf(g, sampleNames(from)...)
		case id[field] != "" && g.withChance(30):
			metadata[field] = id[field]
		}
	}
	if len(metadata) > 0 {
		document["metadata"] = metadata
	}
	document["spec"] = g.randomValue(g.doc.Components.Schemas[kind+"Input"].Properties["spec"], "", "")
	return document
}

// randomReference returns the kind, VPC and name of a resource.
func (g *generator) randomReference() any {
	kind := string(oneOf(g, model.Kinds()...))
	r := map[string]any{"kind": kind, "name": oneOf(g, sampleNames(kind)...)}
	if !model.Kind(kind).Global() {
		r["vpc"] = oneOf(g, sampleNames("VPC")...)
	}
	return r
}

// randomPatch returns a JSON merge patch for a label or some spec fields.
func (g *generator) randomPatch(kind string) map[string]any {
	if g.withChance(30) {
		return map[string]any{"metadata": map[string]any{"labels": map[string]any{"a": oneOf[any](g, nil, "b", "d")}}}
	}
	spec := g.randomValue(g.doc.Components.Schemas[kind+"Input"].Properties["spec"], "", "").(map[string]any)
	for _, field := range slices.Sorted(maps.Keys(spec)) {
		if g.withChance(50) {
			delete(spec, field)
		} else if g.withChance(10) {
			spec[field] = nil
		}
	}
	return map[string]any{"spec": spec}
}

// randomValue returns a value that conforms to s, for a field of an OpenAPI component.
func (g *generator) randomValue(s *schema, component, field string) any {
	if s != nil && s.Ref != "" {
		typeName := strings.TrimSuffix(s.componentName(), "Input")
		if typeName == "Reference" {
			return g.randomReference()
		}
		return g.randomValue(g.doc.Components.Schemas[s.componentName()], typeName, "")
	}
	if s != nil && len(s.AllOf) == 1 {
		return g.randomValue(s.AllOf[0], component, field)
	}
	if s != nil && s.allowsType("array") {
		list := []any{}
		for range 1 + g.IntN(2)*g.IntN(2) {
			list = append(list, g.randomValue(s.Items, component, field))
		}
		return list
	}
	for _, key := range []string{component + "." + field, field} {
		if known := sampleValues()[key]; known != nil {
			return oneOf(g, known...)
		}
	}
	switch {
	case len(s.AnyOf) > 0:
		return g.randomValue(s.AnyOf[0], component, field)
	case len(s.Enum) > 0:
		return oneOf(g, s.Enum...)
	case s.allowsType("object"):
		object := map[string]any{}
		for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
			if slices.Contains(s.Required, name) || g.withChance(15) {
				object[name] = g.randomValue(s.Properties[name], component, name)
			}
		}
		return object
	case s.allowsType("boolean"):
		return g.withChance(50)
	case s.allowsType("integer"):
		return g.IntN(10)
	}
	return "x"
}

// rememberValues saves values from a response for use in later requests.
func (g *generator) rememberValues(r *request, resp *response) {
	keep := func(seen []string, text string) []string {
		if text == "" {
			return seen
		}
		return append(seen, text)[max(0, len(seen)-9):] // keep the last ten
	}
	g.etags = keep(g.etags, resp.Header.Get("ETag"))
	if resp.StatusCode != http.StatusOK || r.op == nil || resp.Header.Get("Content-Type") != jsonType {
		return
	}
	var list struct{ Continue string }
	if json.Unmarshal(resp.body, &list) == nil {
		g.continueTokens = keep(g.continueTokens, list.Continue)
	}
}
