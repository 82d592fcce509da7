package provider

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	datasourceschema "github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// dataSource is a data source whose inputs are strings. It is safe for concurrent use.
type dataSource struct {
	session           *session
	name, description string
	inputs, outputs   []attribute
	// read returns the outputs.
	read func(ctx context.Context, c *client.Client, inputs values) (values, error)
}

func listDataSources(s *session) []*dataSource {
	sources := []*dataSource{newTraceSource(), newVerifySource(), newExposureSource()}
	for _, kind := range model.Kinds() {
		sources = append(sources, newKindSource(kind))
	}
	for _, source := range sources {
		source.session = s
	}
	return sources
}

// newKindSource returns the data source for one stored resource, with its status.
func newKindSource(kind model.Kind) *dataSource {
	t := newObjectType(kind)
	source := &dataSource{name: typeNameOf(kind), description: docOf(kind), inputs: listIdentityAttributes(kind), outputs: t.listAttributes()}

	var status attribute
	if field := lookupField(kind, "status"); field.Name != "" {
		status = newAttribute(field)
		status.Description = "Observed state of the " + kind.Noun() + "."
		source.outputs = append(source.outputs, status)
	}

	source.read = func(ctx context.Context, c *client.Client, inputs values) (values, error) {
		o, err := readObject(ctx, c, identify(kind, inputs))
		if err != nil {
			return nil, err
		}
		outputs := t.flatten(o.Resource)
		if o.Status != nil {
			outputs[status.Name] = status.convert(o.Status)
		}
		return outputs, nil
	}
	return source
}

func newTraceSource() *dataSource {
	report := newAttribute(schema.DescribeType[api.TraceReport]())
	inputs := newAttribute(schema.DescribeType[api.TraceQuery]()).children
	inputs = slices.DeleteFunc(inputs, func(a attribute) bool { return a.Name == "afterNAT" }) // it is for denied packets
	vpcIndex := slices.IndexFunc(inputs, func(a attribute) bool { return a.Name == vpcKey })
	inputs[vpcIndex] = newVPCInput() // a trace query may omit the VPC, but the data source requires it

	return &dataSource{
		name:        typeName + "_trace",
		description: "Traces packets through the stored state of a VPC, like `ovn-vpc trace`.",
		inputs:      inputs,
		outputs:     listReportOutputs(report, inputs),
		read: func(ctx context.Context, c *client.Client, inputs values) (values, error) {
			text := func(name string) string {
				value, _ := inputs[name].(string)
				return value
			}
			result, err := c.Trace(ctx, api.TraceQuery{VPC: text(vpcKey), From: text("from"), To: text("to"), Traffic: text("traffic")})
			if err != nil {
				return nil, err
			}
			return report.convert(result).(values), nil
		},
	}
}

func newVerifySource() *dataSource {
	report := newAttribute(schema.DescribeType[api.VerifyReport]())
	holds := newOutput("holds", "Whether all expectations hold.", shapeBool)
	return &dataSource{
		name:        typeName + "_verify",
		description: "Checks the expectations of a VPC against its stored state, like `ovn-vpc verify`.",
		inputs:      []attribute{newVPCInput()},
		outputs:     append(listReportOutputs(report, nil), holds),
		read: func(ctx context.Context, c *client.Client, inputs values) (values, error) {
			result, err := c.Verify(ctx, nil, inputs[vpcKey].(string))
			if err != nil {
				return nil, err
			}
			outputs := report.convert(result).(values)
			outputs[holds.Name] = result.Holds()
			return outputs, nil
		},
	}
}

func newExposureSource() *dataSource {
	report := newAttribute(schema.DescribeType[api.ExposureReport]())
	return &dataSource{
		name:        typeName + "_exposure",
		description: "Lists what external networks can reach in a VPC, like `ovn-vpc exposure`.",
		inputs:      []attribute{newVPCInput()},
		outputs:     listReportOutputs(report, nil),
		read: func(ctx context.Context, c *client.Client, inputs values) (values, error) {
			result, err := c.Exposure(ctx, nil, inputs[vpcKey].(string))
			if err != nil {
				return nil, err
			}
			return report.convert(result).(values), nil
		},
	}
}

// listReportOutputs returns the fields of a report that do not repeat an input.
func listReportOutputs(report attribute, inputs []attribute) []attribute {
	return slices.DeleteFunc(slices.Clone(report.children), func(a attribute) bool {
		_, isInput := newObjectAttribute(inputs).findChild(a.Name)
		return isInput
	})
}

func (d *dataSource) describeSchema() attribute {
	outputs := newObjectAttribute(d.outputs).asOutput().children
	return newObjectAttribute(slices.Concat(d.inputs, outputs))
}

// Metadata implements datasource.DataSource.
func (d *dataSource) Metadata(_ context.Context, _ datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = d.name
}

// Schema implements datasource.DataSource.
func (d *dataSource) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	resp.Schema = datasourceschema.Schema{Description: d.description, Attributes: toDataSourceSchema(d.describeSchema().children)}
}

// Read implements datasource.DataSource.
func (d *dataSource) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	object := d.describeSchema()
	inputs := object.decodeObject(req.Config.Raw)
	for _, input := range d.inputs {
		if inputs[input.Name] == "" { // an empty name would select all resources
			resp.Diagnostics.AddAttributeError(path.Root(input.hclName()), "Empty attribute", input.hclName()+" must not be empty.")
			return
		}
	}

	var state values
	err := d.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) (err error) {
		state, err = d.read(ctx, c, inputs)
		return err
	})
	if err != nil {
		resp.Diagnostics.AddError("Cannot read "+d.name, describeError(err))
		return
	}

	for _, input := range d.inputs {
		setValue(state, input.Name, inputs[input.Name])
	}
	resp.State.Raw = object.encode(req.Config.Raw.Type(), state)
}
