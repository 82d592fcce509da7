package manifest

import (
	"encoding"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

const (
	// maxListItems limits the length of a list, because some checks take quadratic time.
	maxListItems = 10_000
	// maxRuleItems replaces maxListItems for ACL rules. It is generous, so that users get the more
	// helpful error about model.MaxRules.
	maxRuleItems = 4 * model.MaxRules
	// maxTextBytes limits a value that is parsed, such as an address or traffic.
	maxTextBytes = 4 * model.MaxTrafficBytes
)

// defaulter is implemented by nested types that have defaults, such as model.Rule.
type defaulter interface{ SetDefaults() }

// syntaxHinter is implemented by structs that users are likely to write as a scalar by mistake.
type syntaxHinter interface{ SyntaxHint() string }

var (
	_ defaulter = (*model.Rule)(nil)
	_ defaulter = (*model.ICMP)(nil)
	_ defaulter = (*model.HealthCheck)(nil)
	_ defaulter = (*model.GroupRule)(nil)

	_ syntaxHinter = (*model.Bandwidth)(nil)
	_ syntaxHinter = (*model.DNSSpec)(nil)
	_ syntaxHinter = (*model.DNSRecord)(nil)
	_ syntaxHinter = (*model.HealthCheck)(nil)
	_ syntaxHinter = (*model.Listener)(nil)
	_ syntaxHinter = (*model.NextHop)(nil)
)

// decoder decodes the nodes of one resource into Go values, using their json tags. A value that
// cannot be decoded keeps its default, so that later list items keep their indexes.
//
// decodeResource in load.go starts it, and decodeValue chooses the method for each type. The methods take a node n,
// its path for diagnostics, such as "spec.rules[2]", and the Go value v to fill. They return no errors: they call
// reject and go on, so that one run finds all problems.
type decoder struct {
	loader    *loader
	doc       document
	resource  string   // the resource's ID, once it is known
	strict    bool     // see model.KindInfo.Strict
	undecoded []string // paths of the rejected fields
}

func (l *loader) newDecoder(doc document) *decoder { return &decoder{loader: l, doc: doc} }

// reject reports an error at the position of n, and records that the field at path was not decoded.
func (d *decoder) reject(n *yaml.Node, path, problem, fix string) {
	if d.loader.limitReached() {
		return
	}
	d.undecoded = append(d.undecoded, path)
	d.loader.report(diag.Diagnostic{
		Severity: diag.LevelError, File: d.doc.file, Line: n.Line + d.doc.lineOffset, Column: n.Column,
		Resource: d.resource, Field: path, Problem: problem, Fix: fix,
	})
}

func (d *decoder) rejectType(n *yaml.Node, path, expected, fix string) {
	d.reject(n, path, fmt.Sprintf("expected %s, got %s", expected, describeNode(resolveAlias(n))), fix)
}

func (d *decoder) rejectUnknownField(e entry, parent string, known []string) {
	if d.loader.limitReached() {
		return
	}
	fix := diag.Suggest(e.name, known, "valid fields: "+strings.Join(known, ", "))
	d.reject(e.key, fieldpath.Key(parent, e.name), "unknown field", fix)
}

// expectList reports whether n is a list, and rejects it otherwise.
func (d *decoder) expectList(n *yaml.Node, path string) bool {
	if n.Kind != yaml.SequenceNode {
		d.rejectType(n, path, "a list", "enclose the value in [ ]")
	}
	return n.Kind == yaml.SequenceNode
}

// entry is a key-value pair of a mapping.
type entry struct {
	name       string
	key, value *yaml.Node
}

// mappingEntries returns the entries of a mapping, followed by the merged entries that it does not
// override. It rejects duplicate keys, and nodes that are not mappings.
func (d *decoder) mappingEntries(n *yaml.Node, path string) []entry {
	if n = resolveAlias(n); n.Kind != yaml.MappingNode {
		d.rejectType(n, path, "a mapping", "use key: value pairs")
		return nil
	}
	entries := make([]entry, 0, len(n.Content)/2)
	return d.appendEntries(entries, n, path, make(map[string]definition, len(n.Content)/2))
}

// definition is the latest occurrence of a key while mappings are merged.
type definition struct {
	key, mapping *yaml.Node
}

// appendEntries appends the entries of a mapping whose names are not yet defined.
func (d *decoder) appendEntries(entries []entry, n *yaml.Node, path string, defined map[string]definition) []entry {
	var merged []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := resolveAlias(n.Content[i])
		e := entry{name: key.Value, key: n.Content[i], value: n.Content[i+1]}
		switch first, exists := defined[e.name]; {
		case isMergeKey(key):
			merged = append(merged, mergeSources(e.value)...)
		case key.Kind != yaml.ScalarNode:
			d.rejectType(e.key, path, "a string as key", "use a plain name as the key")
		case first.mapping == n && first.key != e.key: // the same key is seen again if n is merged twice
			problem := fmt.Sprintf("duplicate key, first defined at line %d, column %d", first.key.Line+d.doc.lineOffset, first.key.Column)
			fix := "remove one of them"
			if isListItem := strings.HasSuffix(path, "]"); isListItem {
				fix = "start a new item of the list here, or remove one of them"
			}
			d.reject(e.key, fieldpath.Key(path, e.name), problem, fix)
		default:
			defined[e.name] = definition{key: e.key, mapping: n}
			if !exists {
				entries = append(entries, e)
			}
		}
	}

	// The mappings behind "<<" come last, so that the keys of n override theirs.
	for _, source := range merged {
		if resolveAlias(source).Kind != yaml.MappingNode {
			d.rejectType(source, fieldpath.Key(path, "<<"), "a mapping or a list of mappings",
				"merge an alias of a mapping, as in <<: *name")
			continue
		}
		entries = d.appendEntries(entries, resolveAlias(source), path, defined)
	}
	return entries
}

// decodeInto decodes n into the value that pointer points to. It does nothing if n is nil.
func (d *decoder) decodeInto(n *yaml.Node, path string, pointer any) {
	if n != nil {
		d.decodeValue(n, path, reflect.ValueOf(pointer).Elem())
	}
}

// decodeValue decodes n into v. Null keeps the default, or is an error if the decoder is strict.
func (d *decoder) decodeValue(n *yaml.Node, path string, v reflect.Value) {
	if d.loader.limitReached() {
		return
	}
	if n = resolveAlias(n); isNull(n) {
		if d.strict {
			d.reject(n, path, "must not be null", "set a value, or remove the field to use its default")
		}
		return
	}

	switch pointer := v.Addr().Interface().(type) {
	case *model.Severity:
		d.decodeSeverity(n, path, v)
	case model.Enum, encoding.TextUnmarshaler:
		d.decodeText(n, path, v)
	case *map[string]string:
		d.decodeStringMap(n, path, pointer)
	default:
		d.decodeByKind(n, path, v)
	}
}

// decodeByKind decodes a value whose type has no custom format.
func (d *decoder) decodeByKind(n *yaml.Node, path string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		d.decodeStruct(n, path, v)
	case reflect.Pointer:
		if v.IsNil() { // otherwise it points to the default
			v.Set(reflect.New(v.Type().Elem()))
			setDefaults(v)
		}
		d.decodeValue(n, path, v.Elem())
	case reflect.Slice:
		d.decodeList(n, path, v)
	case reflect.String:
		d.decodeString(n, path, v)
	case reflect.Bool:
		d.decodeBool(n, path, v)
	case reflect.Int:
		d.decodeInt(n, path, v)
	default:
		d.reject(n, path, "internal error: cannot decode Go type "+v.Type().String(), "")
	}
}

func setDefaults(pointer reflect.Value) {
	if value, ok := pointer.Interface().(defaulter); ok {
		value.SetDefaults()
	}
}

func (d *decoder) decodeStruct(n *yaml.Node, path string, v reflect.Value) {
	if hinter, ok := v.Addr().Interface().(syntaxHinter); ok && n.Kind != yaml.MappingNode {
		d.rejectType(n, path, "a mapping", hinter.SyntaxHint())
		return
	}

	names := d.loader.fieldNames(v.Type())
	entries := d.mappingEntries(n, path)
	for _, e := range entries {
		i := slices.Index(names, e.name)
		if i < 0 {
			d.rejectUnknownField(e, path, names)
			continue
		}

		tag := v.Type().Field(i).Tag
		switch restriction, isRestriction := model.RestrictionOf(tag); {
		case isOutsideEnum(e.value, v.Field(i), tag):
			values := strings.Split(tag.Get("enum"), ",")
			d.reject(e.value, fieldpath.Key(path, e.name), "unsupported value "+diag.Quote(e.value.Value), "use "+strings.Join(values, " or "))
		case !isRestriction:
			d.decodeValue(e.value, fieldpath.Key(path, e.name), v.Field(i))
		case restriction.IsRemote && isEmptyList(e.value) && d.hasRemote(entries, v.Type()):
			// The rule names remotes in another list, so this empty list cannot make it match everyone.
			// Treat the list as absent.
		default:
			d.decodeRestriction(e.value, fieldpath.Key(path, e.name), v.Field(i), restriction)
		}
	}
}

// isOutsideEnum reports whether a field accepts only some values of its type, and the text is no value of that type at all.
// The type's own error would suggest values that the field rejects, so the caller lists those of the enum tag instead.
func isOutsideEnum(n *yaml.Node, field reflect.Value, tag reflect.StructTag) bool {
	if tag.Get("enum") == "" || n.Kind != yaml.ScalarNode || n.ShortTag() != "!!str" || n.Value == "" {
		return false
	}
	enum, isEnum := reflect.New(field.Type()).Interface().(model.Enum)
	return isEnum && enum.Parse(n.Value) != nil
}

// fieldNames returns the JSON names of a struct's fields, in declaration order.
func (l *loader) fieldNames(t reflect.Type) []string {
	names, ok := l.fieldCache[t]
	if !ok {
		names = make([]string, t.NumField())
		for i := range names {
			names[i], _, _ = strings.Cut(t.Field(i).Tag.Get("json"), ",")
		}
		l.fieldCache[t] = names
	}
	return names
}

func (d *decoder) decodeList(n *yaml.Node, path string, v reflect.Value) {
	if !d.expectList(n, path) {
		return
	}

	limit := maxListItems
	if v.Type() == reflect.TypeFor[[]model.Rule]() {
		limit = maxRuleItems
	}
	if len(n.Content) > limit {
		d.reject(n, path, fmt.Sprintf("has %d elements", len(n.Content)), fmt.Sprintf("use at most %d", limit))
		return
	}

	if len(n.Content) == 0 && !d.strict {
		v.SetZero()
		return
	}

	v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
	for i, item := range n.Content {
		setDefaults(v.Index(i).Addr())
		if isNull(resolveAlias(item)) {
			d.reject(item, fieldpath.Index(path, i), "must not be null", "set a value, or remove the item")
			continue
		}
		d.decodeItem(item, fieldpath.Index(path, i), v.Index(i))
	}
}

// decodeText decodes a scalar into a type that implements model.Enum or encoding.TextUnmarshaler.
func (d *decoder) decodeText(n *yaml.Node, path string, v reflect.Value) {
	if !slices.Contains([]string{"!!str", "!!int", "!!float", "!!timestamp"}, n.ShortTag()) {
		d.rejectType(n, path, "a string", suggestString(n))
		return
	}
	if len(n.Value) > maxTextBytes {
		d.reject(n, path, fmt.Sprintf("has %d bytes", len(n.Value)), "use a shorter value")
		return
	}

	var err error
	parsed := reflect.New(v.Type()) // v must keep its default on failure
	switch pointer := parsed.Interface().(type) {
	case *netip.Prefix: // package model parses addresses more strictly than package netip
		*pointer, err = model.ParsePrefix(n.Value)
	case *netip.Addr:
		*pointer, err = model.ParseAddr(n.Value)
	case model.Enum:
		err = pointer.Parse(n.Value)
	case encoding.TextUnmarshaler:
		err = pointer.UnmarshalText([]byte(n.Value))
	}
	if err != nil {
		problem, fix := diag.SplitError(err)
		d.reject(n, path, problem, fix)
		return
	}

	v.Set(parsed.Elem())
}

func (d *decoder) decodeString(n *yaml.Node, path string, v reflect.Value) {
	switch n.ShortTag() {
	case "!!str", "!!timestamp":
		v.SetString(n.Value)
	case "!!int", "!!float", "!!bool":
		d.rejectType(n, path, "a string", "put the value in quotes")
	default:
		d.rejectType(n, path, "a string", suggestString(n))
	}
}

// suggestString returns the advice for a node in the place of a string. YAML reads the address fd00:: as a key without a value.
func suggestString(n *yaml.Node) string {
	isLoneKey := n.Kind == yaml.MappingNode && len(n.Content) == 2 && isNull(n.Content[1])
	if isLoneKey {
		return "quote a value that ends with a colon"
	}
	return "use a single string value"
}

func (d *decoder) decodeBool(n *yaml.Node, path string, v reflect.Value) {
	if n.ShortTag() != "!!bool" {
		d.rejectType(n, path, "a boolean", "use true or false, without quotes")
		return
	}
	v.SetBool(strings.EqualFold(n.Value, "true"))
}

func (d *decoder) decodeInt(n *yaml.Node, path string, v reflect.Value) {
	switch tag := n.ShortTag(); {
	case tag == "!!str":
		d.rejectType(n, path, "an integer", "use digits, without quotes")
		return
	// yaml.v3 tags an integer that overflows 64 bits as a float.
	case tag != "!!int" && tag != "!!float", !syntax.IsDecimal(strings.TrimPrefix(n.Value, "-")):
		d.rejectType(n, path, "an integer", "use decimal digits, without leading zeros")
		return
	}

	value, err := strconv.ParseInt(n.Value, 10, 64)
	if err != nil || value < -math.MaxUint32 || value > math.MaxUint32 {
		d.reject(n, path, diag.Quote(n.Value)+" is out of range", "use a smaller number")
		return
	}
	v.SetInt(value)
}

// decodeSeverity decodes a log severity, which may also be written as a boolean. Tools whose fields have
// only one type send that as a string.
func (d *decoder) decodeSeverity(n *yaml.Node, path string, v reflect.Value) {
	switch {
	case n.ShortTag() != "!!bool" && n.Value != "true" && n.Value != "false":
		d.decodeText(n, path, v)
	case strings.EqualFold(n.Value, "true"):
		v.SetString(string(model.SeverityInfo))
	default:
		v.SetZero()
	}
}

// decodeStringMap decodes a mapping. Labels and annotations must be strings. In a spec, numbers,
// booleans and lists are converted to strings, which is convenient for DHCP options.
func (d *decoder) decodeStringMap(n *yaml.Node, path string, out *map[string]string) {
	entries := d.mappingEntries(n, path)
	if len(entries) == 0 {
		return
	}

	values := make(map[string]string, len(entries))
	for _, e := range entries {
		entryPath := fieldpath.Key(path, e.name)
		if strings.HasPrefix(path, "metadata.") {
			var value string
			d.decodeInto(e.value, entryPath, &value)
			values[e.name] = value
		} else if value, ok := d.joinScalars(resolveAlias(e.value), entryPath); ok {
			values[e.name] = value
		}
	}
	*out = values
}

// joinScalars returns the text of a scalar, or of a list of scalars joined by commas. It rejects any
// other node and returns false.
func (d *decoder) joinScalars(n *yaml.Node, path string) (string, bool) {
	if n.Kind == yaml.ScalarNode && !isNull(n) {
		return n.Value, true
	}
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		d.rejectType(n, path, "a single value or a non-empty list", "set a value, or remove the option")
		return "", false
	}

	values := make([]string, len(n.Content))
	for i, item := range n.Content {
		if item = resolveAlias(item); item.Kind != yaml.ScalarNode || isNull(item) {
			d.rejectType(item, fieldpath.Index(path, i), "a single value", "set a value, or remove the item")
			return "", false
		}
		values[i] = item.Value
	}
	return strings.Join(values, ","), true
}
