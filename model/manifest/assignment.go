package manifest

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// ValueSyntax says how the text of an Assignment is read.
type ValueSyntax int

// The syntaxes.
const (
	SyntaxString     ValueSyntax = iota // taken literally, even if it looks like a number
	SyntaxScalar                        // a number or a boolean
	SyntaxObject                        // a YAML flow mapping, such as {type: tap}
	SyntaxStringList                    // a,b or a YAML flow sequence
	SyntaxList                          // a YAML flow sequence, whose brackets are optional
)

// PathElement is a field or a map key on the way from the root of a document to a value.
type PathElement struct {
	Name          string
	IsRestriction bool // see model.Restriction
}

// Assignment sets or removes one field of a document.
type Assignment struct {
	// Origin takes the place of a file name in diagnostics, such as "--set tier=web".
	Origin string
	// Path starts with spec or metadata, and has at least two elements.
	Path []PathElement
	// Unset removes the field. Syntax and Text are then ignored.
	Unset  bool
	Syntax ValueSyntax
	Text   string
}

// Assignments are changes to one document. They take effect in order.
//
// They come from flags such as --set. Load edits the YAML tree of the resource and then decodes it like a file,
// so a flag gets the same defaults, checks and messages as a field in a file.
type Assignments []Assignment

// Load changes a resource's document, and loads the result like LoadOne. For a new resource, base is a
// model.Placeholder. An object is merged into the existing one, and any other value replaces it.
// The result must not be used if there are errors.
func (as Assignments) Load(base *model.Resource) (*model.Resource, diag.Diagnostics) {
	// A stored resource can have values that another mode or tier rejects, so drop those first.
	for _, a := range as {
		switch a.field() {
		case "spec.mode":
			base = base.PrepareForMode(model.NetworkMode(a.Text))
		case "spec.tier":
			base = base.PrepareForTier(a.Text)
		}
	}

	data, err := model.MarshalDocument(base)
	if err != nil {
		return nil, diag.Diagnostics{base.FieldError("", "cannot be encoded: "+err.Error(), "")}
	}
	doc, diags := parseSingleDocument(Input{Data: data})
	if diags != nil {
		return nil, diags
	}
	if base.Spec == nil {
		removeField(doc.root, []PathElement{{Name: "spec"}}) // some kinds reject null
	}

	var rejected []string // paths
	for _, a := range as {
		if a.Unset {
			removeField(doc.root, a.Path)
			continue
		}
		value, err := a.parseValue()
		if err != nil {
			problem, fix := diag.SplitError(err)
			d := base.FieldError(a.field(), problem, fix)
			d.File = a.Origin
			diags = append(diags, d)
			rejected = append(rejected, a.field())
			continue
		}
		setField(doc.root, a.Path, value)
	}

	l := newLoader()
	l.loadResource(doc, "")

	// A rejected assignment has its error already. Do not also report, for example, that its field is missing.
	isConsequence := func(d diag.Diagnostic) bool { return fieldpath.OverlapsAny(d.Field, rejected) }
	loadDiags := slices.DeleteFunc(l.finish(), isConsequence)
	for i := range loadDiags {
		loadDiags[i].Resource = cmp.Or(loadDiags[i].Resource, base.ID().String()) // unknown while metadata is decoded
	}
	diags = append(diags, as.Locate(base.ID(), loadDiags)...)

	if len(l.set.Resources) == 0 {
		return nil, diags
	}
	r := l.set.Resources[0]
	if base.Spec != nil {
		r.ResetOmittedGateways()
	}
	return r, diags
}

// Locate returns a copy of the diagnostics in which those about an assigned field of the resource have
// the assignment's Origin as their position. All others have no position.
func (as Assignments) Locate(id model.ID, diags diag.Diagnostics) diag.Diagnostics {
	located := slices.Clone(diags)
	for i := range located {
		d := &located[i]
		d.File = ""
		d.Line = 0
		d.Column = 0

		isAboutField := d.Resource == id.String() && len(fieldpath.Split(d.Field)) > 1
		for _, a := range as {
			if isAboutField && fieldpath.OverlapsAny(d.Field, []string{a.field()}) {
				d.File = a.Origin
			}
		}
	}
	return located
}

// field returns the path in the form that diagnostics use.
func (a Assignment) field() (path string) {
	for _, element := range a.Path {
		path = fieldpath.Key(path, element.Name)
	}
	return path
}

// parseValue rejects empty values in every field, because an unset shell variable produces them.
func (a Assignment) parseValue() (*yaml.Node, error) {
	errEmpty := diag.NewError("must not be empty", "set a value; to use the default, omit the field or unset it")
	text := strings.TrimSpace(a.Text)
	isList := a.Syntax == SyntaxList || a.Syntax == SyntaxStringList

	switch {
	case text == "":
		return nil, errEmpty
	case !utf8.ValidString(text):
		return nil, diag.NewError("is not valid UTF-8", "convert the value, or use a UTF-8 locale")
	case a.Syntax == SyntaxScalar:
		value := newScalar("", text)
		if isNull(value) {
			return nil, errEmpty
		}
		return value, nil
	case a.Syntax == SyntaxObject && strings.HasPrefix(text, "{"):
		value, err := parseFlow(text)
		if err != nil {
			return nil, err
		}
		if a.Path[len(a.Path)-1].IsRestriction && isEmptyMapping(value) {
			return nil, errEmpty
		}
		return value, nil
	case isList && strings.HasPrefix(text, "["):
		return parseFlow(text)
	case a.Syntax == SyntaxList:
		return parseFlow("[" + text + "]")
	case a.Syntax == SyntaxStringList:
		return parseStringList(text)
	}
	return newScalar("!!str", a.Text), nil // if the field is an object, the decoder explains its syntax
}

// newScalar returns a node with a position, so that model.Source can tell it from an absent field.
func newScalar(tag, value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: value, Line: 1, Column: 1}
}

func parseStringList(text string) (*yaml.Node, error) {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			return nil, diag.NewError("must not contain an empty item", "set a value, or remove the comma")
		}
		list.Content = append(list.Content, newScalar("!!str", item))
	}
	return list, nil
}

// parseFlow parses a YAML flow mapping or sequence, within the limits for a document.
func parseFlow(text string) (*yaml.Node, error) {
	doc, diags := parseSingleDocument(Input{Data: []byte(text)})
	if diags != nil {
		fix := diags[0].Fix
		if fix == checkSyntax {
			fix = "check brackets and quotes; write a list as [a, b] and an object as {key: value}"
		}
		return nil, diag.NewError(diags[0].Problem, fix)
	}

	l := newLoader()
	if !l.newDecoder(doc).checkComplexity() {
		return nil, diag.NewError(l.diags[0].Problem, l.diags[0].Fix)
	}
	return doc.root, nil
}

// findOwnKey returns the index of a key in mapping.Content, or -1. It does not follow merge keys.
func findOwnKey(mapping *yaml.Node, name string) int {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == name {
			return i
		}
	}
	return -1
}

// setField merges a value into the mapping at a path, and creates the missing parents.
func setField(mapping *yaml.Node, path []PathElement, value *yaml.Node) {
	// For the path spec.plug, build {spec: {plug: value}} from the inside out.
	for _, element := range slices.Backward(path) {
		value = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{newScalar("!!str", element.Name), value}}
	}
	*mapping = *mergeNodes(mapping, value)
}

// mergeNodes returns the later node. If both are mappings, it has the other keys of the earlier one too.
func mergeNodes(earlier, later *yaml.Node) *yaml.Node {
	if earlier.Kind != yaml.MappingNode || later.Kind != yaml.MappingNode {
		return later
	}

	merged := *later
	merged.Content = slices.Clone(later.Content)
	for i := 0; i+1 < len(earlier.Content); i += 2 {
		key := earlier.Content[i]
		value := earlier.Content[i+1]
		if j := findOwnKey(later, key.Value); j >= 0 {
			merged.Content[j+1] = mergeNodes(value, later.Content[j+1])
		} else if lookupKey(later, key.Value) == nil {
			merged.Content = append(merged.Content, key, value)
		}
	}
	return &merged
}

// removeField removes the field at a path, if it exists. A restriction that loses its last field is
// removed too, because it must not be empty.
func removeField(mapping *yaml.Node, path []PathElement) {
	i := findOwnKey(mapping, path[0].Name)
	if i < 0 {
		return
	}

	if len(path) > 1 {
		child := mapping.Content[i+1]
		removeField(child, path[1:])
		if !path[0].IsRestriction || !isEmptyMapping(child) {
			return
		}
	}

	mapping.Content = slices.Delete(mapping.Content, i, i+2)
}
