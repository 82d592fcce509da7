package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/client-go/util/jsonpath"
)

// templateFlag is the flag -o of a command that accepts a Go or JSONPath template, as -o FORMAT=TEMPLATE.
type templateFlag struct {
	pflag.Value // receives only the format
	text        string
}

// acceptTemplates lets the command's -o flag accept a template after the format.
func acceptTemplates(cmd *cobra.Command) *templateFlag {
	output := cmd.Flags().Lookup("output")
	f := &templateFlag{Value: output.Value}
	output.Value = f
	return f
}

// Set parses the value of -o.
func (f *templateFlag) Set(value string) error {
	format, text, _ := strings.Cut(value, "=")
	switch format {
	case outputTemplate, outputJSONPath:
		if text == "" {
			return fmt.Errorf("expected -o %s=TEMPLATE", format)
		}
		f.text = text
		return f.Value.Set(format)
	case "go-template-file", "jsonpath-file", "jsonpath-as-json", "custom-columns":
		return errors.New(format + " is not supported: use jsonpath or go-template, as in -o jsonpath='{.items[*].metadata.name}'")
	}
	return f.Value.Set(value)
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

// Execute parses the template each time. A watch executes it for each change, but the library cannot
// execute a parsed template twice if it has a {range}.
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
func (a *app) parseTemplate(f *templateFlag) (executor, error) {
	switch a.output {
	case outputJSONPath:
		if _, err := jsonPathTemplate(f.text).parse(); err != nil {
			return nil, usageErrorf("invalid %w", err)
		}
		return jsonPathTemplate(f.text), nil
	case outputTemplate:
		t, err := template.New("output").Parse(f.text)
		if err != nil {
			return nil, usageErrorf("invalid %w", err)
		}
		return t, nil
	}
	return nil, nil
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
	a.printer.PrintExact(out.String())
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
