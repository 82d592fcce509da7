package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// templateFlags holds a Go template, or the name of its file, from -o FORMAT=VALUE or --template.
type templateFlags struct {
	pflag.Value    // the -o flag, which receives only the format
	inline, source string
}

// addTemplateFlags adds --template, and lets the command's -o flag accept a template after the format.
func addTemplateFlags(cmd *cobra.Command) *templateFlags {
	output := cmd.Flags().Lookup("output")
	f := &templateFlags{Value: output.Value}
	output.Value = f
	cmd.Flags().StringVar(&f.source, "template", "", "Template for -o go-template, or its file for -o go-template-file")
	return f
}

// Set parses the value of -o.
func (f *templateFlags) Set(value string) error {
	format, inline, _ := strings.Cut(value, "=")
	f.inline = inline
	switch format {
	case outputTemplate, outputTemplateFile:
		return f.Value.Set(format)
	case "jsonpath", "jsonpath-file", "jsonpath-as-json", "custom-columns":
		return errors.New(format + " is not supported: use go-template, as in -o go-template='{{range .items}}{{.metadata.name}} {{end}}'")
	}
	return f.Value.Set(value)
}

// parseTemplate returns the template, or nil for the other output formats.
func (a *app) parseTemplate(cmd *cobra.Command, f *templateFlags) (*template.Template, error) {
	if cmd.Flags().Changed("template") && !cmd.Flags().Changed("output") {
		a.output = outputTemplate
	}
	text := cmp.Or(f.inline, f.source)
	switch {
	case a.output != outputTemplate && a.output != outputTemplateFile:
		if text != "" {
			return nil, usageErrorf("--template requires -o %s or -o %s", outputTemplate, outputTemplateFile)
		}
		return nil, nil
	case text == "" || f.inline != "" && f.source != "":
		return nil, usageErrorf("expected one template: use either -o %s=VALUE or --template VALUE", a.output)
	case a.output == outputTemplateFile:
		data, err := os.ReadFile(text)
		if err != nil {
			return nil, usageErrorf("reading the template: %w", err)
		}
		text = string(data)
	}
	t, err := template.New("output").Parse(text)
	if err != nil {
		return nil, usageErrorf("invalid %w", err)
	}
	return t, nil
}

// printTemplate executes a template on the JSON form of v. It prints nothing if the template fails.
func (a *app) printTemplate(t *template.Template, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var generic any
	if err := decoder.Decode(&generic); err != nil {
		return err
	}
	var out strings.Builder
	if err := t.Execute(&out, convertIntegers(generic)); err != nil {
		return usageErrorf("invalid %w (-o json shows the fields)", err)
	}
	a.printer.Printf("%s", &out)
	return nil
}

// convertIntegers replaces JSON numbers with integers, so that a template can compare them, as in {{eq .port 80}}.
func convertIntegers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
	case []any:
		for i := range v {
			v[i] = convertIntegers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = convertIntegers(v[key])
		}
	}
	return v
}
