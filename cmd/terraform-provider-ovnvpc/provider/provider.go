// Package provider implements the OpenTofu provider for ovn-vpc, as a client of its REST API.
//
// Apart from attachment.go and security_group.go, it has no code for single kinds. The schemas come from the
// kind registry and the field tags, and values are converted between three forms:
//
//	tftypes.Value  <-- value.go -->  values  <-- object.go -->  model.Resource
//	(OpenTofu)                      (JSON-like)                 (the server)
//
// The resource ovnvpc_vpc holds a VPC and its nested kinds, the members, and changes them in one
// transaction. Each other kind is a resource without members.
//
// # Terms
//
//   - config, prior and planned are OpenTofu's three views of a resource: what the user wrote, the state
//     before a change, and the state after it. stored is what the server has.
//   - A member is a block in ovnvpc_vpc, such as a tier. A separate resource, such as an attachment,
//     belongs to a VPC but is a resource of its own in OpenTofu.
//   - A spelling is one of several ways to write the same spec, such as with or without a default.
//   - A computed attribute gets a value if the user omits it. That value is a constant, or derived from other
//     attributes (a tier's gateway addresses), or allocated once (a MAC address), or resolved by the server on
//     each write (the gateway of a floating IP).
//   - The manager is the name of a resource's creator, which the server stores.
//   - A preview is a dry run on the server during "tofu plan".
//
// # Files
//
// Start with resource.go. Then follow a run of OpenTofu through read.go, plan.go, preview.go and write.go,
// which share session.go. attribute.go, schema.go and blocks.go build the schemas. fate.go keeps
// a run from deleting a resource that the configuration still has.
package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/function"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"golang.org/x/mod/semver"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const (
	typeName       = "ovnvpc"
	defaultTimeout = 2 * time.Minute
)

type ovnVPCProvider struct {
	version string
	// session is shared with all resources and data sources. Configure fills it in.
	session   *session
	resources []*kindResource
}

var _ provider.ProviderWithFunctions = (*ovnVPCProvider)(nil)

// NewServer returns the provider. version is that of ovn-vpc, such as "v0.1.0".
func NewServer(version string) tfprotov6.ProviderServer {
	p := &ovnVPCProvider{version: version, session: newSession()}
	for _, kind := range model.Kinds() {
		if nestingOf(kind) != model.Nested {
			p.resources = append(p.resources, newKindResource(p.session, kind))
		}
	}
	return blockServer{ProviderServer: providerserver.NewProtocol6(p)(), resources: p.resources}
}

// settings holds the attributes of the provider block.
type settings struct {
	Server      types.String `tfsdk:"server"`
	Token       types.String `tfsdk:"token"`
	TokenFile   types.String `tfsdk:"token_file"`
	CACert      types.String `tfsdk:"ca_cert"`
	Certificate types.String `tfsdk:"certificate"`
	Key         types.String `tfsdk:"private_key"`
	Timeout     types.String `tfsdk:"timeout"`
}

// Metadata implements provider.Provider.
func (p *ovnVPCProvider) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName = typeName
	resp.Version = p.version
}

// Schema implements provider.Provider.
func (*ovnVPCProvider) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	optional := func(description string) schema.Attribute {
		return schema.StringAttribute{Optional: true, Description: description}
	}
	resp.Schema = schema.Schema{
		Description: "Manages VPCs in OVN through the REST API of `ovn-vpc serve`.",
		Attributes: map[string]schema.Attribute{
			"server": optional("URL of the server, such as `https://192.0.2.1:8443`. Default: `$OVN_VPC_SERVER`."),
			"token": schema.StringAttribute{Optional: true, Sensitive: true,
				Description: "API token, from `ovn-vpc token new`. Default: `$OVN_VPC_TOKEN`, unless there is a token file."},
			"token_file":  optional("Path of a file with the API token, instead of `token`. Default: `$OVN_VPC_TOKEN_FILE`."),
			"ca_cert":     optional("Path of a PEM file with the CA of the server. Default: the system's CAs."),
			"certificate": optional("Path of a PEM file with a client certificate, for mutual TLS."),
			"private_key": optional("Path of the private key of that certificate."),
			"timeout":     optional("Time limit for each operation on a resource, including its retries. Default: `2m`."),
		},
	}
}

// Configure implements provider.Provider. It fails early if the server does not respond.
func (p *ovnVPCProvider) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	if !req.Config.Raw.IsFullyKnown() {
		resp.Diagnostics.AddError("The provider's settings are not known yet",
			"The provider needs its server to plan. Create the server in an earlier apply, for example with -target.")
		return
	}

	var s settings
	resp.Diagnostics.Append(req.Config.Get(ctx, &s)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if err := p.connect(s); err != nil {
		resp.Diagnostics.AddError("Invalid provider settings", err.Error())
		return
	}

	ctx, cancel := context.WithTimeout(ctx, p.session.timeout)
	defer cancel()
	server, err := p.session.client.ServerVersion(ctx)
	if err != nil {
		resp.Diagnostics.AddError("Cannot reach the ovn-vpc server", err.Error())
		return
	}

	if semver.MajorMinor(server.Version) != semver.MajorMinor(p.version) {
		resp.Diagnostics.AddWarning("The provider and the server have different versions", fmt.Sprintf(
			"The provider has version %s, and the server %s. An update resets the fields that the provider does not know. "+
				"Use the provider of the server's release.", p.version, server.Version))
	}
}

// connect prepares the session. Its errors never contain the token.
func (p *ovnVPCProvider) connect(s settings) (err error) {
	session := p.session
	session.timeout, err = time.ParseDuration(cmp.Or(s.Timeout.ValueString(), defaultTimeout.String()))
	if err != nil || session.timeout <= 0 {
		return fmt.Errorf(`invalid timeout %s: must be a duration such as "5m"`, s.Timeout)
	}

	session.options = client.Options{
		URL:         cmp.Or(s.Server.ValueString(), os.Getenv("OVN_VPC_SERVER")),
		CACert:      s.CACert.ValueString(),
		Certificate: s.Certificate.ValueString(),
		Key:         s.Key.ValueString(),
		UserAgent:   "terraform-provider-ovnvpc/" + p.version,
	}
	if session.options.URL == "" {
		return errors.New("no server is configured: set the attribute server, or $OVN_VPC_SERVER")
	}
	if session.options.Token, err = findToken(s); err != nil {
		return err
	}

	session.client, err = client.New(session.options)
	return err
}

// findToken prefers the attributes to the environment. It returns nil if there is no token.
func findToken(s settings) (func() (string, error), error) {
	token, file := s.Token.ValueString(), s.TokenFile.ValueString()
	if token != "" && file != "" {
		return nil, errors.New("token and token_file cannot be used together")
	}

	if token == "" {
		file = cmp.Or(file, os.Getenv("OVN_VPC_TOKEN_FILE"))
	}
	if file != "" {
		return client.TokenFile(file), nil
	}

	token = strings.TrimSpace(cmp.Or(token, os.Getenv("OVN_VPC_TOKEN")))
	if token == "" {
		return nil, nil
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, errors.New("the token must consist of printable ASCII characters")
	}
	return func() (string, error) { return token, nil }, nil
}

// Resources implements provider.Provider.
func (p *ovnVPCProvider) Resources(context.Context) (constructors []func() resource.Resource) {
	for _, r := range p.resources {
		constructors = append(constructors, func() resource.Resource { return r })
	}
	return constructors
}

// DataSources implements provider.Provider.
func (p *ovnVPCProvider) DataSources(context.Context) (constructors []func() datasource.DataSource) {
	for _, source := range listDataSources(p.session) {
		constructors = append(constructors, func() datasource.DataSource { return source })
	}
	return constructors
}

// Functions implements provider.ProviderWithFunctions.
func (*ovnVPCProvider) Functions(context.Context) []func() function.Function {
	return []func() function.Function{func() function.Function { return labelFunction{} }}
}

func nestingOf(kind model.Kind) model.Nesting {
	info, _ := kind.Info()
	return info.Nesting
}
