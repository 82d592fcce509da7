package server

import (
	"cmp"
	"encoding/base64"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

const maxPageSize = 1000

func (s *Server) addListRoutes(routes *router) {
	for _, kind := range model.Kinds() {
		col := collectionOf(kind)
		params := pageParams()
		description := "The items are sorted by VPC and name. Use limit and continue to read them in pages."
		if col.Kind == model.KindACL {
			description += " Built-in ACLs are omitted."
		}
		var role auth.Role // any caller may list VPCs; listPage filters them
		if col.Kind != model.KindVPC {
			role = auth.Viewer
		}
		problems := problemStatuses()
		if !col.Global {
			problems = problemStatuses(http.StatusNotFound)
		}
		if col.Kind == model.KindAttachment {
			params = append(params, attachmentParams()...)
		}

		routes.add(route{
			method: http.MethodGet, path: col.listPattern(), id: "list" + string(kind) + "s", tag: col.Path, role: role,
			summary:     "List " + kind.Noun() + "s",
			description: description,
			params:      params,
			problems:    problems,
			responses:   responsesWith(kindListSchema(kind), http.StatusOK),
			handle:      func(c *requestContext) (*response, error) { return s.listCollection(c, col) },
		})

		// A kind that belongs to a VPC can also be listed across VPCs.
		if !col.Global {
			routes.add(route{
				method: http.MethodGet, path: "/v1/" + col.Path, id: "listAll" + string(kind) + "s", tag: col.Path,
				summary:     "List the " + kind.Noun() + "s of all VPCs that the caller may view",
				description: description,
				params:      slices.Concat(params, []*huma.Param{vpcParam()}),
				problems:    problemStatuses(),
				responses:   responsesWith(kindListSchema(kind), http.StatusOK),
				handle:      func(c *requestContext) (*response, error) { return s.listResources(c, col.Kind) },
			})
		}
	}

	s.addResourceListRoute(routes)
}

func (s *Server) addResourceListRoute(routes *router) {
	params := append(pageParams(), attachmentParams()...)
	routes.add(route{
		method: http.MethodGet, path: "/v1/resources", id: "listResources", tag: "resources",
		summary:     "List resources of all kinds that the caller may view",
		description: "The items are sorted by kind, VPC and name. Use limit and continue to read them in pages.",
		params: append(params, kindParam(), vpcParam(), queryParam("name", "filter by name", filterSchema()),
			queryParam("search", "filter by a part of a name or address, VPC/NAME, KIND/NAME, or a CIDR that overlaps an address."+unstable,
				filterSchema()),
			queryParam("builtins", "include built-in ACLs", boolSchema()),
			queryParam("managers", "include the manager of each item."+unstable, boolSchema())),
		responses: responsesWith(schemaRef("ResourceList"), http.StatusOK),
		problems:  problemStatuses(),
		handle:    func(c *requestContext) (*response, error) { return s.listResources(c, "") },
	})
}

func pageParams() []*huma.Param {
	minimum := 1.0
	maximum := float64(maxPageSize)
	return []*huma.Param{
		labelsParam(), addressParam(),
		queryParam("limit", "maximum number of items per page", &huma.Schema{Type: huma.TypeInteger, Minimum: &minimum, Maximum: &maximum}),
		queryParam("continue", "continue token from the previous page", stringSchema()),
	}
}

func attachmentParams() []*huma.Param {
	return []*huma.Param{
		tierParam(),
		queryParam("chassis", "filter attachments by requested or bound chassis", filterSchema()),
		queryParam("up", "filter attachments by status.up", boolSchema()),
	}
}

func vpcParam() *huma.Param { return queryParam("vpc", "restrict to this VPC", nameSchema()) }

func kindParam() *huma.Param {
	return queryParam("kind", "filter by kind, singular or plural", filterSchema())
}

func tierParam() *huma.Param { return queryParam("tier", "filter attachments by tier", filterSchema()) }

func labelsParam() *huma.Param {
	return queryParam("labels", "label selector, as in Kubernetes, such as env in (dev,test),app!=db,!old", filterSchema())
}

func addressParam() *huma.Param {
	return queryParam("address", "filter by an IP or MAC address that the resource holds", filterSchema())
}

// parseFilter builds a filter from the query parameters.
func (c *requestContext) parseFilter() (api.Filter, error) {
	f := api.Filter{VPC: c.stringParam("vpc"), Name: c.stringParam("name"), Tier: c.stringParam("tier"), Chassis: c.stringParam("chassis")}
	if up, ok := c.query["up"].(bool); ok {
		f.Up = &up
	}
	if word := c.stringParam("kind"); word != "" {
		kind, ok := model.ParseKind(word)
		if !ok {
			return f, problem.New(problem.Malformed, "unknown kind %q", word)
		}
		f.Kind = kind
	}

	var err error
	if f.Selector, err = api.ParseSelector(c.stringParam("labels")); err != nil {
		return f, problem.New(problem.Malformed, "%s", err)
	}
	if c.stringParam("labels") != "" && len(f.Selector) == 0 {
		return f, problem.New(problem.Malformed, "query parameter labels must not be blank (omit it to select all resources)")
	}

	if address := c.stringParam("address"); address != "" {
		if f.Address, err = api.ParseAddress(address); err != nil {
			return f, problem.New(problem.Malformed, "%s", err)
		}
	}
	return f, nil
}

// listCollection lists the resources of one kind.
func (s *Server) listCollection(c *requestContext, col collection) (*response, error) {
	f, err := c.parseFilter()
	if err != nil {
		return nil, err
	}
	f.Kind = col.Kind
	f.VPC = c.pathParam("vpc")

	list, err := s.listPage(c, f)
	if err != nil {
		return nil, err
	}

	// An empty list may mean that the VPC does not exist, which is a 404.
	if len(list.Items) == 0 && f.VPC != "" {
		if err := s.checkVPCExists(c, f.VPC); err != nil {
			return nil, err
		}
	}
	return &response{body: list}, nil
}

// checkVPCExists returns an *api.NotFoundError if the VPC does not exist.
func (s *Server) checkVPCExists(c *requestContext, vpc string) error {
	vpcs, err := s.engine.With(engine.Options{SkipQuotas: true}).Get(c, api.Filter{Kind: model.KindVPC, Name: vpc})
	if err == nil && len(vpcs) == 0 {
		err = &api.NotFoundError{ID: model.VPCID(vpc)}
	}
	return err
}

// listResources lists resources across VPCs. If kind is empty, the query selects the kinds.
func (s *Server) listResources(c *requestContext, kind model.Kind) (*response, error) {
	f, err := c.parseFilter()
	if err != nil {
		return nil, err
	}
	f.Kind = cmp.Or(kind, f.Kind)
	if f.VPC != "" && !c.principal.CanView(f.VPC) {
		return nil, roleRequired(auth.Viewer, f.VPC)
	}

	list, err := s.listPage(c, f)
	return &response{body: list}, err
}

// listPage returns the requested page of the matching resources that the caller may view.
func (s *Server) listPage(c *requestContext, f api.Filter) (api.ResourceList, error) {
	list := api.ResourceList{Items: []model.Document{}}
	after, err := c.parseContinueToken()
	if err != nil {
		return list, err
	}

	search := api.ParseSearch(c.stringParam("search"))
	page := engine.Page{After: after, Limit: math.MaxInt, Includes: func(r *model.Resource) bool {
		isRequested := c.boolParam("builtins") || !isBuiltin(r.ID())
		return c.principal.CanViewResource(r) && isRequested && search.Matches(r)
	}}
	limit := c.intParam("limit")
	if limit > 0 {
		page.Limit = limit + 1 // the extra item shows that there is another page
	}

	var warnings diag.Diagnostics
	objects, err := s.listEngine(c, &warnings).GetPage(c, f, page)
	if err != nil {
		return list, err
	}

	if isFirstPage := after == (model.ID{}); isFirstPage {
		list.Diagnostics = warnings
	}
	if len(objects) == page.Limit {
		objects = objects[:limit]
		list.Continue = continueToken(objects[limit-1].Resource.ID())
	}

	for _, o := range objects {
		list.Items = append(list.Items, c.principal.Redact(&o))
		if c.boolParam("managers") {
			list.Managers = append(list.Managers, o.Resource.Manager)
		}
	}
	return list, nil
}

// continueToken encodes the ID of a page's last item. The next page starts after that ID, even if
// the resource has been deleted.
func continueToken(id model.ID) string {
	return base64.RawURLEncoding.EncodeToString([]byte(string(id.Kind) + "/" + id.VPC + "/" + id.Name))
}

// parseContinueToken returns the ID after which the page starts, or the zero ID for the first page.
func (c *requestContext) parseContinueToken() (model.ID, error) {
	token := c.stringParam("continue")
	if token == "" {
		return model.ID{}, nil
	}

	data, err := base64.RawURLEncoding.DecodeString(token)
	parts := strings.Split(string(data), "/")
	if err != nil || len(parts) != 3 || !slices.Contains(model.Kinds(), model.Kind(parts[0])) {
		return model.ID{}, problem.New(problem.Malformed, "invalid continue token (use the value from the previous page)")
	}
	return model.ID{Kind: model.Kind(parts[0]), VPC: parts[1], Name: parts[2]}, nil
}

func (s *Server) addExportRoute(routes *router) {
	routes.add(route{
		method: http.MethodGet, path: "/v1/export", id: "exportResources", tag: "apply",
		summary: "Export documents that recreate the stored resources",
		description: "The YAML response is a multi-document stream. It has offerings and external networks only for a viewer of all VPCs. " +
			"The request fails with 409 if a record cannot be read.",
		params:    []*huma.Param{vpcParam()},
		responses: responsesWith(listSchema(schemaRef("ResourceWatched")), http.StatusOK),
		problems:  problemStatuses(http.StatusNotFound, http.StatusConflict),
		handle:    s.handleExport,
	})
}

func (s *Server) handleExport(c *requestContext) (*response, error) {
	if err := c.requireRole(auth.Viewer, c.stringParam("vpc")); err != nil {
		return nil, err
	}

	e := s.engine.With(engine.Options{OmitShared: !c.principal.HasGlobalRole(auth.Viewer)})
	resources, err := e.Export(c, c.stringParam("vpc"))
	if err != nil {
		return nil, err
	}
	if vpc := c.stringParam("vpc"); vpc != "" && len(resources) == 0 {
		return nil, &api.NotFoundError{ID: model.VPCID(vpc)}
	}

	list := api.ResourceList{Items: []model.Document{}}
	for _, r := range resources {
		list.Items = append(list.Items, model.NewExportedDocument(r))
	}
	return &response{body: list, yamlDocuments: list.Items}, nil
}
