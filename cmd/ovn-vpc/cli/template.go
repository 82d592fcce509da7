package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/client-go/util/jsonpath"
)

// templateFlags holds a Go or JSONPath template, or the name of its file, from -o FORMAT=VALUE or --template.
type templateFlags struct {
	pflag.Value    // the -o flag, which receives only the format
	inline, source string
}

// addTemplateFlags adds --template, and lets the command's -o flag accept a template after the format.
func addTemplateFlags(cmd *cobra.Command) *templateFlags {
	output := cmd.Flags().Lookup("output")
	f := &templateFlags{Value: output.Value}
	output.Value = f
	cmd.Flags().StringVar(&f.source, "template", "", "Template for -o go-template or jsonpath, or its file for the -file formats")
	return f
}

// Set parses the value of -o.
func (f *templateFlags) Set(value string) error {
	format, inline, _ := strings.Cut(value, "=")
	f.inline = inline
	switch {
	case isTemplateFormat(format):
		return f.Value.Set(format)
	case format == "jsonpath-as-json" || format == "custom-columns":
		return errors.New(format + " is not supported: use jsonpath or go-template, as in -o jsonpath='{.items[*].metadata.name}'")
	}
	return f.Value.Set(value)
}

func isTemplateFormat(output string) bool {
	return slices.Contains([]string{outputTemplate, outputTemplateFile, outputJSONPath, outputJSONPathFile}, output)
}

// executor is a Go template or a JSONPath template.
type executor interface {
	Execute(w io.Writer, data any) error
}

// jsonPathTemplate is a template in the syntax of kubectl (https://kubernetes.io/docs/reference/kubectl/jsonpath/).
type jsonPathTemplate string

func (t jsonPathTemplate) parse() (*jsonpath.JSONPath, error) {
	parsed := jsonpath.New("output").AllowMissingKeys(true)
	if err := parsed.Parse(string(t)); err != nil {
		return nil, fmt.Errorf("JSONPath template: %w", err)
	}
	return parsed, nil
}

// Execute parses the template each time, because the library consumes a range when it executes one.
func (t jsonPathTemplate) Execute(w io.Writer, data any) error {
	parsed, err := t.parse()
	if err != nil {
		return err
	}
	if err := parsed.Execute(w, data); err != nil {
		return fmt.Errorf("JSONPath template: %w", err)
	}
	return nil
}

// parseTemplate returns the template, or nil for the other output formats.
func (a *app) parseTemplate(cmd *cobra.Command, f *templateFlags) (executor, error) {
	if cmd.Flags().Changed("template") && !cmd.Flags().Changed("output") {
		a.output = outputTemplate
	}
	text := cmp.Or(f.inline, f.source)
	switch {
	case !isTemplateFormat(a.output):
		if text != "" {
			return nil, usageErrorf("--template requires -o %s or -o %s", outputTemplate, outputJSONPath)
		}
		return nil, nil
	case text == "" || f.inline != "" && f.source != "":
		return nil, usageErrorf("expected one template: use either -o %s=VALUE or --template VALUE", a.output)
	case a.output == outputTemplateFile || a.output == outputJSONPathFile:
		data, err := os.ReadFile(text)
		if err != nil {
			return nil, usageErrorf("reading the template: %w", err)
		}
		text = string(data)
	}
	if a.output == outputJSONPath || a.output == outputJSONPathFile {
		if _, err := jsonPathTemplate(text).parse(); err != nil {
			return nil, usageErrorf("invalid %w", err)
		}
		return jsonPathTemplate(text), nil
	}
	t, err := template.New("output").Parse(text)
	if err != nil {
		return nil, usageErrorf("invalid %w", err)
	}
	return t, nil
}

// printTemplate executes a template on the JSON form of v. It prints nothing if the template fails.
func (a *app) printTemplate(t executor, v any) error {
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
