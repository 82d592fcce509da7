package manifest

import (
	"fmt"
	"reflect"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// LoadOne loads exactly one resource, such as the body of a PUT request. The document may omit
// apiVersion, and id supplies the defaults for kind, metadata.name and metadata.vpc. Values in the
// document take precedence, so the caller must compare the resulting ID.
//
// The resource is nil if the input does not contain exactly one document with a kind and a name.
func LoadOne(input Input, id model.ID) (*model.Resource, diag.Diagnostics) {
	doc, diags := parseSingleDocument(input)
	if diags != nil {
		return nil, diags
	}

	l := newLoader()
	if l.newDecoder(doc).checkComplexity() {
		addDefaultIdentity(doc.root, id)
		l.loadResource(doc, "")
	}

	if len(l.set.Resources) == 0 {
		return nil, l.finish()
	}
	return l.set.Resources[0], l.finish()
}

// LoadRule loads a single rule for the given ACL. The rule's Number is 0 if the document omits it.
// The rule must not be used if there are errors.
func LoadRule(input Input, acl model.ID) (*model.Rule, diag.Diagnostics) {
	doc, diags := parseSingleDocument(input)
	if diags != nil {
		return nil, diags
	}

	l := newLoader()
	d := l.newDecoder(doc)
	d.resource = acl.String()
	d.strict = true

	rule := &model.Rule{}
	rule.SetDefaults()
	if d.checkComplexity() {
		d.decodeItem(withoutKeys(doc.root, writeReportKeys()...), "", reflect.ValueOf(rule).Elem())
		l.report(rule.FinishDecoding(acl, doc.newSource(), d.undecoded)...)
	}
	return rule, l.finish()
}

// parseSingleDocument returns the only document of the input, or an error.
func parseSingleDocument(input Input) (document, diag.Diagnostics) {
	doc, count, diags := parseLastDocument(input)
	if diags != nil {
		return document{}, diags
	}
	if count != 1 {
		return document{}, diag.Diagnostics{{
			Severity: diag.LevelError, File: input.Name,
			Problem: fmt.Sprintf("input contains %d documents", count), Fix: "provide exactly one",
		}}
	}
	return doc, nil
}

// parseLastDocument returns the last document of the input and the number of documents, or the first error.
// It does not keep the other documents, because the limit on values applies to each of them separately.
func parseLastDocument(input Input) (last document, count int, _ diag.Diagnostics) {
	input.Data = textfile.Decode(input.Data)
	if diags := checkEncoding(input); diags != nil {
		return document{}, 0, diags
	}
	chunks, diags := splitChunks(input, requestLimits)
	if diags != nil {
		return document{}, 0, diags
	}

	for _, c := range chunks {
		docs, diags := c.parseDocuments()
		if diags != nil {
			return document{}, 0, diags
		}
		for _, doc := range docs {
			last = doc
			count++
		}
	}
	return last, count, nil
}

// addDefaultIdentity adds the identifying fields that a resource's document omits.
func addDefaultIdentity(root *yaml.Node, id model.ID) {
	if root.Kind != yaml.MappingNode {
		return
	}

	addDefaultString(root, "apiVersion", model.APIVersion)
	addDefaultString(root, "kind", string(id.Kind))
	addDefault(root, "metadata", &yaml.Node{Kind: yaml.MappingNode})
	if meta := resolveAlias(lookupKey(root, "metadata")); meta.Kind == yaml.MappingNode {
		addDefaultString(meta, "name", id.Name)
		addDefaultString(meta, "vpc", id.VPC)
	}
}

func addDefaultString(mapping *yaml.Node, key, value string) {
	if value != "" {
		addDefault(mapping, key, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value})
	}
}

// addDefault sets a key if it is absent or null. The new nodes get the position of the mapping.
func addDefault(mapping *yaml.Node, key string, value *yaml.Node) {
	if current := lookupKey(mapping, key); current != nil && !isNull(resolveAlias(current)) {
		return
	}

	value.Line = mapping.Line
	value.Column = mapping.Column

	// If the mapping has the key with a null value, replace the value. A second key would be a duplicate.
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if k := mapping.Content[i]; resolveAlias(k).Value == key && !isMergeKey(k) {
			mapping.Content[i+1] = value
			return
		}
	}

	keyNode := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key, Line: mapping.Line, Column: mapping.Column}
	mapping.Content = append(mapping.Content, keyNode, value)
}
