package view

import (
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// descriptionWidth is the column at which descriptions are wrapped.
const descriptionWidth = 80

// PrintField prints the documentation of the field at a path of a kind, like kubectl explain.
// With recursive, it lists all nested fields, without their descriptions.
func (p *Printer) PrintField(kind model.Kind, path []string, field schema.Field, recursive bool) {
	p.Printf("KIND:     %s\nVERSION:  %s\n", kind, model.APIVersion)
	if len(path) > 0 {
		p.Printf("FIELD:    %s %s\n", strings.Join(path, "."), formatFieldType(field))
	}
	if len(field.Enum) > 0 {
		p.Printf("VALUES:   %s\n", strings.Join(field.Enum, ", "))
	}
	if field.Default != nil {
		p.Printf("DEFAULT:  %v\n", field.Default)
	}
	switch {
	case field.AllowsEmptyList:
		p.Printf("EMPTY:    only null is rejected; omitting the field means %s\n", field.Absent)
	case field.IsRemote:
		p.Printf("EMPTY:    [] is accepted only beside another remote; omitting the field means %s\n", field.Absent)
	case field.Absent != "":
		p.Printf("EMPTY:    rejected; omitting the field means %s\n", field.Absent)
	}

	p.Printf("\nDESCRIPTION:\n")
	p.printWrapped("    ", field.Description)
	if len(field.Fields) == 0 {
		return
	}

	p.Printf("\nFIELDS:\n")
	if recursive {
		p.printFieldTree("  ", field.Fields)
		return
	}
	for i, child := range field.Fields {
		if i > 0 {
			p.Printf("\n")
		}
		p.Printf("  %s %s\n", child.Name, formatFieldType(child))
		p.printWrapped("    ", child.Description)
	}
}

func (p *Printer) printFieldTree(indent string, fields []schema.Field) {
	for _, field := range fields {
		p.Printf("%s%s %s\n", indent, field.Name, formatFieldType(field))
		p.printFieldTree(indent+"  ", field.Fields)
	}
}

func formatFieldType(field schema.Field) string {
	text := "<" + field.Type + ">"
	switch {
	case field.Required:
		text += " -required-"
	case field.ReadOnly:
		text += " -read-only-"
	}
	return text
}

func (p *Printer) printWrapped(indent, text string) {
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(indent)+len(line)+1+len(word) > descriptionWidth {
			p.Printf("%s%s\n", indent, line)
			line = ""
		}
		line = strings.TrimSpace(line + " " + word)
	}
	p.Printf("%s%s\n", indent, line)
}
