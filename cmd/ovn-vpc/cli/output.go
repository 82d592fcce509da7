package cli

import (
	"bufio"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// Values of -o.
const (
	outputTable   = "table"
	outputWide    = "wide"
	outputJSON    = "json"
	outputYAML    = "yaml"
	outputName    = "name"
	outputText    = "text"
	outputMermaid = "mermaid"
	outputDOT     = "dot"
	outputJUnit   = "junit"
	outputACL     = "acl"

	outputTemplate = "go-template"
	outputJSONPath = "jsonpath"

	outputLibvirt     = "libvirt"
	outputVirtInstall = "virt-install"
)

// printOutput prints v if the output format is JSON, and calls printText otherwise.
func (a *app) printOutput(v any, printText func()) {
	if a.output == outputJSON {
		a.printer.PrintJSON(v)
		return
	}
	printText()
}

// suppressJSONError keeps a later error off standard output. Commands call it when they fail after
// printing a report, so that the output remains a single JSON object.
func (a *app) suppressJSONError() { a.output = "" }

// reportResult prints the result of a change, including a partial one, and passes on its error.
func (a *app) reportResult(result *api.Result, err error) error {
	switch {
	case err == nil:
		a.printOutput(result, func() { a.printResultText(result, nil) })
		return nil
	case result == nil || len(result.VPCs) == 0:
		return err
	case a.output != outputJSON: // in JSON, the result is part of the error object
		a.printResultText(result, err)
	}
	return &partialError{err, result}
}

// printResultText prints the result of a change. It uses standard error if standard output is reserved
// for the interface of a VM, as with -o libvirt.
func (a *app) printResultText(result *api.Result, err error) {
	if !isInterfaceFormat(a.output) {
		a.printer.PrintResult(result, err)
		return
	}
	printer := &view.Printer{Out: bufio.NewWriter(a.printer.Err), Err: a.printer.Err}
	printer.PrintResult(result, err)
	_ = printer.Out.Flush() // as for all notices, a failed write to standard error is ignored
}

// printDocuments prints resources as a YAML stream or a JSON list.
func (a *app) printDocuments(documents []model.Document) error {
	if a.output != outputYAML {
		a.printer.PrintJSONList(documents)
		return nil
	}
	if len(documents) == 0 {
		return nil // the encoder would write an empty document
	}
	return manifest.EncodeYAML(a.printer.Out, documents...)
}

// toDocuments converts resources to documents without a status.
func toDocuments(resources []*model.Resource) []model.Document {
	documents := make([]model.Document, len(resources))
	for i, r := range resources {
		documents[i] = model.NewDocument(r)
	}
	return documents
}
