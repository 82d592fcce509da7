package api_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// mutateRequest makes one part of a request invalid or unusual.
func (g *generator) mutateRequest(r *request) {
	mutations := []func(*request){g.mutatePath, g.mutateQuery, g.mutateHeader, g.mutateMethod}
	if len(r.body) > 0 {
		mutations = append(mutations, g.mutateJSON, g.mutateJSON, g.mutateJSON, g.mutateJSON, g.mutateBytes, g.mutateBytes, g.mutateYAML, g.mutateContentType)
	}
	oneOf(g, mutations...)(r)
}

// hostileStrings returns strings that tend to break parsers and validators.
func hostileStrings() []string {
	return []string{"", " ", "\x00", "a\x00b", "UPPER", "-x", "x-", "ä", "\u202e", "\U0001F600",
		"\xff\xfe", "..", "a/b", "%", "null", "true", "1e9", "0x10", "'", `"`,
		"${jndi:x}", "<script>", "a\nb", "a\r\nX: y", "10.10.1.0/33", "::", "999.1.1.1", "ip4.src == 0/0",
		"*", "\\", strings.Repeat("a", 64), strings.Repeat("x", 70_000)}
}

// mutatePath replaces one path segment with a hostile string.
func (g *generator) mutatePath(r *request) {
	parts := strings.Split(r.path, "/")
	i := 1 + g.IntN(len(parts)-1)
	isParameter := strings.HasPrefix(strings.Split(r.op.path, "/")[i], "{")
	part := oneOf(g, hostileStrings()...)
	if len(part) > 4096 {
		part = part[:4096]
	}
	parts[i] = url.PathEscape(part)
	if !isParameter || part == "" || part == ".." {
		r.op = nil // the path no longer matches an operation
	}
	r.path = strings.Join(parts, "/")
}

func (g *generator) mutateQuery(r *request) {
	r.query = append(r.query, oneOf(g, "nosuch=1", "limit=0", "limit=1001", "limit=x", "limit=99999999999999999999", "up=maybe", "cascade=1", "wait=soon",
		"timeout=61s", "timeout=-1s", "timeout=x", "timeout=99999m", "kind=Pod", "vpc=UPPER", "vpc=%00",
		"labels=a+b", "labels=%00%3Db", "labels=%3D", "continue=!",
		"continue=AAAA", "manager=%20", "manager="+strings.Repeat("m", 100), "%zz=1", "a;b", "=", "&", "vpc", "tier=%ff",
		"chassis="+strings.Repeat("c", 5000),
		"builtins=TRUE", "prune=", "name=%0A"))
	if len(r.query) > 1 && g.withChance(20) {
		r.query = append(r.query, r.query[0]) // duplicate parameter
	}
}

func (g *generator) mutateHeader(r *request) {
	name := oneOf(g, "Accept", "If-Match", "If-None-Match", "Idempotency-Key", "X-Request-Id",
		"Last-Event-ID", "Content-Encoding", "Authorization", "Expect", "Origin")
	value := oneOf(g, "", "*", "text/html", "application/json;q=0", "x;q=y", "W/\"x\"", "\"x\", \"y\"", "\"", ",", "*, \"x\"", "äöü",
		strings.Repeat("k", 256), "gzip", "Basic eDp4", "Bearer x", "a\tb")
	if name == "Expect" {
		value = "100-continue" // net/http rejects other values before they reach the handler
	}
	r.echoID = r.echoID && name != "X-Request-Id"
	r.header.Set(name, value)
	if g.withChance(10) {
		r.header.Add(name, "x")
	}
}

func (g *generator) mutateMethod(r *request) {
	r.method = oneOf(g, http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch,
		http.MethodDelete, http.MethodOptions, http.MethodTrace, "PURGE", "get")
	method := strings.ToLower(r.method)
	if r.method == http.MethodHead {
		method = "get" // HEAD is served by the GET operation
	}
	r.op = g.doc.Paths[r.op.path][method]
	if r.method == "get" {
		r.op = nil // methods are case-sensitive
	}
}

func (g *generator) mutateContentType(r *request) {
	r.header.Set("Content-Type", oneOf(g, "text/plain", "application/xml", "application/json; charset=latin1", "application/json;",
		"multipart/form-data", "/", "äöü",
		"application/x-www-form-urlencoded", "application/merge-patch+json", yamlType, jsonType))
	if g.withChance(10) {
		r.header.Del("Content-Type")
	}
}

// hostileValue returns a JSON value of an unexpected type or range.
func (g *generator) hostileValue() any {
	raw := func(text string) any { return json.RawMessage(text) }
	return oneOf[any](g, nil, true, 0, -1, 1.5, []any{}, map[string]any{}, []any{nil}, map[string]any{"": nil}, "x", 7,
		raw("1e400"), raw("-0"), raw("99999999999999999999999"), raw("1e-400"), raw("9223372036854775808"), raw(`"\ud800"`), raw(`"\u0000"`),
		oneOf(g, hostileStrings()...), []any{[]any{[]any{}}}, map[string]any{"spec": map[string]any{"spec": nil}})
}

// mutateJSON changes random nodes of a JSON body. Other bodies are mutated as bytes.
func (g *generator) mutateJSON(r *request) {
	var tree any
	if json.Unmarshal(r.body, &tree) != nil {
		g.mutateBytes(r)
		return
	}
	r.body = mustEncode(jsonType, g.mutateTree(tree, 1+g.IntN(30)))
}

// mutateTree replaces, deletes or adds nodes, each with the given probability.
func (g *generator) mutateTree(tree any, percent int) any {
	if g.withChance(percent) {
		return g.hostileValue()
	}
	switch tree := tree.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(tree)) {
			if g.withChance(percent) {
				delete(tree, key)
				continue
			}
			tree[key] = g.mutateTree(tree[key], percent)
		}
		if g.withChance(percent) {
			tree[oneOf(g, hostileStrings()...)] = g.hostileValue()
		}
	case []any:
		for i := range tree {
			tree[i] = g.mutateTree(tree[i], percent)
		}
		if g.withChance(percent) && len(tree) > 0 {
			for range g.IntN(50) {
				tree = append(tree, tree[0])
			}
		}
		return tree
	}
	return tree
}

// nestDeeply wraps a value in the given number of begin and end delimiters.
func nestDeeply(begin, end string, levels int) []byte {
	return []byte(strings.Repeat(begin, levels) + "1" + strings.Repeat(end, levels))
}

// mutateBytes truncates, corrupts or replaces the body without regard to its syntax.
func (g *generator) mutateBytes(r *request) {
	at := g.IntN(len(r.body))
	r.body = oneOf(g,
		r.body[:at],
		slices.Concat(r.body[:at], []byte(oneOf(g, "\x00", "\xff", "{", "]", `"`, "\\u", "\ufeff", ",", "/*")), r.body[at:]),
		slices.Concat([]byte("\ufeff"), r.body),
		slices.Concat(r.body, []byte(oneOf(g, "x", "{}", "\n\n", "null", "---\n"))),
		bytes.Replace(r.body, []byte("{"), []byte(`{"spec": {}, "spec": null, `), 1),
		bytes.Replace(r.body, []byte(`"spec":{`), []byte(`"spec":{"cidrs": [], "tier": "web", "tier": "app", `), 1),
		nestDeeply("[", "]", oneOf(g, 100, 9_999, 200_000)), nestDeeply(`{"spec":`, "}", oneOf(g, 100, 9_999, 50_000)), nestDeeply("[", "", 100_000),
		[]byte("null"), []byte("[]"), []byte(`"x"`), []byte("1"), []byte(" "),
		[]byte(`{"items": null}`), []byte(`{"items": {}}`), []byte(`{"items": [null, 1, "x", []]}`), []byte("{}"))
	if g.withChance(1) {
		r.body = append(bytes.Repeat([]byte(" "), 8<<20), "{}"...) // too large
	}
}

// mutateYAML replaces the body with YAML that has no JSON equivalent: aliases, merge keys, tags and
// syntax errors.
func (g *generator) mutateYAML(r *request) {
	r.header.Set("Content-Type", yamlType)
	bomb := "a: &a [x, x, x, x, x, x, x, x, x, x]\n"
	for c := 'b'; c < 'k'; c++ {
		bomb += string(c) + ": &" + string(c) + " [" + strings.TrimSuffix(strings.Repeat("*"+string(c-1)+", ", 10), ", ") + "]\n"
	}
	r.body = []byte(oneOf(g,
		bomb, "spec: "+strings.ReplaceAll("{"+bomb+"}", "\n", ", "), "a: &a [*a]\n", "spec: &s\n  tier: web\n  x: *s\n", "spec: *nosuch\n",
		"spec: &s {cidrs: [10.10.0.0/16]}\nmetadata: *s\n", "base: &b {tier: web}\nspec: {<<: *b}\n", "spec: {<<: [1, 2]}\n", "<<: 1\n",
		"spec: {tier: !!binary d2Vi}\n", "spec: {tier: !!int web}\n", "spec: !!python/object:os.system {}\n", "? {a: b}\n: c\n", "1: 2\ntrue: false\nnull: x\n",
		"spec:\n\ttier: web\n", "--- \n...\n---\n", "%YAML 9.9\n---\nspec: {}\n", "spec: {tier: web}\nspec: {tier: app}\n",
		"spec: |\n  text\n", "spec: {tier: ~}\n",
		"spec: {tier: 2001-01-01, hostname: 0o17, mac: 12:34:56}\n", "- spec\n- {}\n",
		string(nestDeeply("[", "]", 9_999)), string(nestDeeply("- ", "", 9_999)), "\x00", "\xff\xfes\x00", "&a", "*", "@", "`",
		"spec: {cidrs: [.inf, -.nan, 1_000]}\n", "items: &i\n- kind: VPC\n- *i\n"))
}
