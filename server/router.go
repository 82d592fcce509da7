package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// route describes one API operation. The same data generates the OpenAPI document and validates
// requests.
type route struct {
	method, path string
	id, summary  string
	description  string
	tag          string

	// role is required in the VPC named by the path, or for shared resources if the path names no
	// VPC. If role is empty, the handler must authorize the request.
	role auth.Role
	// analyzes is set if the handler only reads, and can spend all its time on an analysis of traffic.
	analyzes bool

	pathParams []*huma.Param // derived from path by router.add
	params     []*huma.Param
	body       map[string]*huma.Schema // by media type
	responses  map[int]*huma.Schema
	mediaTypes []string // of successful responses; defaults to JSON and YAML
	headers    []string // of successful responses
	problems   []int    // statuses of error responses

	handle func(*requestContext) (*response, error)
}

// router dispatches requests to routes and builds the OpenAPI document.
type router struct {
	mux     *http.ServeMux
	adapter huma.Adapter
	doc     *openAPIDocument
	writes  map[string]bool // by pattern

	// The remaining fields come from the Server.
	writeError func(http.ResponseWriter, *http.Request, error)
	now        func() time.Time
	checkVPC   func(c *requestContext, vpc string) error
	// pingDatabase returns an error if the database does not answer soon.
	pingDatabase func(context.Context) error
}

func (s *Server) newRouter() *router {
	mux := http.NewServeMux()
	routes := &router{mux: mux, adapter: humago.NewAdapter(mux, ""), doc: newOpenAPIDocument(), writeError: s.writeError}
	routes.writes = map[string]bool{}
	routes.now = s.now
	routes.checkVPC = s.checkVPCExists
	routes.pingDatabase = s.pingDatabase

	for _, kind := range model.Kinds() {
		s.addResourceRoutes(routes, collectionOf(kind))
	}
	s.addRuleRoutes(routes)
	s.addListRoutes(routes)
	s.addApplyRoutes(routes)
	s.addReplaceRoute(routes)
	s.addDeleteRoute(routes)
	s.addExportRoute(routes)
	s.addDriftRoutes(routes)
	s.addDrainRoutes(routes)
	s.addStatusRoutes(routes)
	s.addTraceRoute(routes)
	s.addExplainRoute(routes)
	s.addReachRoutes(routes)
	s.addExposureRoutes(routes)
	s.addVerifyRoutes(routes)
	s.addLiveRoutes(routes)
	s.addHistoryRoutes(routes)
	s.addWatchRoute(routes)
	s.addSystemRoutes(routes)
	addIndexRoute(routes)
	return routes
}

// add registers a route and documents it.
func (routes *router) add(rt route) {
	rt.pathParams = pathParams(rt.path)
	routes.writes[rt.method+" "+rt.path] = rt.isWrite()
	op := routes.doc.addRoute(rt)
	routes.adapter.Handle(op, func(ctx huma.Context) {
		r, w := humago.Unwrap(ctx)
		if err := routes.serve(&rt, w, r); err != nil {
			err = routes.blameSlowAnalysis(&rt, r, err)
			routes.writeError(w, r, rt.rewordTimeout(r, err))
		}
	})
}

// addRaw is like add for a handler that does its own authorization, decoding and encoding.
func (routes *router) addRaw(rt route, handler http.HandlerFunc) {
	routes.doc.addRoute(rt)
	routes.mux.Handle(rt.method+" "+rt.path, handler)
}

// serve authorizes and validates a request, calls the route's handler and sends its response. The caller
// sends an error.
func (routes *router) serve(rt *route, w http.ResponseWriter, r *http.Request) error {
	if err := rt.validatePathNames(r); err != nil {
		return err
	}
	if vpc := r.PathValue("vpc"); rt.role != "" && !callerOf(r).HasRole(rt.role, vpc) {
		if vpc == model.SharedScope && rt.role == auth.Editor {
			return roleRequired(auth.Admin, model.AllVPCs) // only admins may edit shared resources
		}
		return roleRequired(rt.role, vpc)
	}

	c, err := rt.newRequestContext(r, requestID(w))
	if err != nil {
		return err
	}

	resp, err := routes.handleWithProgress(rt, c)
	if err != nil {
		return routes.blameMissingVPC(c, err)
	}
	return c.writeResponse(w, resp)
}

// blameMissingVPC replaces the rejection of a request with an *api.NotFoundError if the VPC in its path does not exist.
// A client can then tell a deleted VPC from its own mistakes.
func (routes *router) blameMissingVPC(c *requestContext, err error) error {
	vpc := c.pathParam("vpc")
	createsVPC := c.request.Method == http.MethodPut && c.request.URL.Path == resourcePath(model.VPCID(vpc))
	rejections := []string{api.ProblemInvalid, api.ProblemPrecondition, api.ProblemConflict}
	if vpc == "" || createsVPC || !slices.Contains(rejections, problem.FromError(err).Type) {
		return err
	}

	if missing := routes.checkVPC(c, vpc); errors.As(missing, new(*api.NotFoundError)) {
		return missing
	}
	return err
}

// blameSlowAnalysis replaces the error of an analysis that has used up the request's time.
//
// Suppose that an analysis computes until the deadline, and then reads from the database. That read fails,
// and the client would be told that the database is unavailable. A ping shows whether it really is.
func (routes *router) blameSlowAnalysis(rt *route, r *http.Request, err error) error {
	isLate := errors.Is(r.Context().Err(), context.DeadlineExceeded) && errors.Is(err, context.DeadlineExceeded)
	if !rt.analyzes || !isLate {
		return err
	}
	if routes.pingDatabase(context.WithoutCancel(r.Context())) != nil {
		return err
	}

	p := problem.New(problem.Timeout, "the analysis took too long for the server's time limit "+
		"(narrow the request, or run the command with direct access to the database and a longer --timeout)")
	return fmt.Errorf("%w: %v", p, err) // the log keeps the cause
}

// rewordTimeout gives the timeout of a read or a dry run a title that does not suggest a commit.
func (rt *route) rewordTimeout(r *http.Request, err error) error {
	mayCommit := rt.isWrite() && r.URL.Query().Get("dryRun") != "true"
	p := problem.FromError(err)
	if mayCommit || p.Type != api.ProblemTimeout {
		return err
	}
	p.Title = "Timed out"
	return p
}

// validatePathNames rejects path parameters that are not valid names, so that they never reach the
// database.
func (rt *route) validatePathNames(r *http.Request) error {
	for _, p := range rt.pathParams {
		switch name := r.PathValue(p.Name); {
		case model.VPCID(name).HasValidNames(): // all names have the syntax of a VPC's name
		case rt.method == http.MethodPut:
			return problem.New(problem.Invalid,
				"invalid name %q: must be a DNS label (RFC 1123) of 1 to 63 lowercase letters, digits or hyphens", name)
		default:
			return problem.New(problem.NotFound, "resource %q not found: not a valid name", name)
		}
	}
	return nil
}

// ServeHTTP dispatches a request. It replaces the mux's own 404, 405 and redirect responses with
// problems.
func (routes *router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	escaped := r.URL.EscapedPath()
	handler, pattern := routes.mux.Handler(r)
	switch {
	case path.Clean(escaped) != escaped: // such as /v1//vpcs, which the mux would redirect
		problem.Write(w, pathNotFound())
	case pattern != "":
		routes.mux.ServeHTTP(w, r)
	default:
		// No route matches. Only the mux's own response shows whether the path or the method is wrong.
		recorder := headerRecorder{header: http.Header{}}
		handler.ServeHTTP(&recorder, r)
		if recorder.status == http.StatusMethodNotAllowed {
			allowed := recorder.header.Get("Allow")
			w.Header().Set("Allow", allowed)
			problem.Write(w, problem.New(problem.MethodNotAllowed, "method %s is not allowed (use %s)", r.Method, allowed))
			return
		}
		problem.Write(w, pathNotFound())
	}
}

func pathNotFound() *api.Problem {
	return problem.New(problem.UnknownPath, "path not found (the API is below /v1; see /docs for its documentation)")
}

// headerRecorder is an http.ResponseWriter that discards the body.
type headerRecorder struct {
	header http.Header
	status int
}

func (d *headerRecorder) Header() http.Header         { return d.header }
func (d *headerRecorder) Write(b []byte) (int, error) { return len(b), nil }
func (d *headerRecorder) WriteHeader(status int)      { d.status = status }

// writeError sends an error as a problem. It logs server errors unless the client has disconnected.
func (s *Server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	p := problem.FromError(err)
	problem.Redact(p, callerOf(r).CanView)
	if p.Status >= http.StatusInternalServerError && !errors.Is(r.Context().Err(), context.Canceled) {
		s.log.ErrorContext(r.Context(), "request failed", "request", requestID(w), "status", p.Status, "error", err)
	}
	problem.Write(w, p)
}

// problemStatuses returns the error statuses common to all /v1 routes, plus more.
func problemStatuses(more ...int) []int {
	all := append([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotAcceptable, http.StatusConflict,
		http.StatusInternalServerError, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, more...)
	slices.Sort(all)
	return slices.Compact(all)
}

// bodyProblems returns the error statuses of routes that read a body, plus more.
func bodyProblems(more ...int) []int {
	return append(more, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity)
}

// pathParams returns the OpenAPI parameters for the wildcards in a route pattern.
func pathParams(pattern string) []*huma.Param {
	docs := map[string]string{"vpc": "VPC name", "name": "resource name", "tier": "tier name", "number": "revision or rule number"}
	var out []*huma.Param
	for part := range strings.SplitSeq(pattern, "/") {
		if name, ok := strings.CutPrefix(part, "{"); ok {
			name = strings.TrimSuffix(name, "}")
			p := &huma.Param{Name: name, In: "path", Required: true, Description: docs[name], Schema: nameSchema()}
			if name == "number" {
				p.Schema = &huma.Schema{Type: huma.TypeInteger, Minimum: new(0.0)}
			}
			out = append(out, p)
		}
	}
	return out
}

// addReport adds an analysis at /v1/ID. GET analyzes the stored state, and POST previews documents.
func (routes *router) addReport(get route, postSummary string, postParams ...*huma.Param) {
	get.method = http.MethodGet
	get.path = "/v1/" + get.id
	get.tag = "analysis"
	get.analyzes = true
	get.problems = problemStatuses(http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity)
	routes.add(get)

	post := get
	post.method = http.MethodPost
	post.id = get.id + "Documents"
	post.summary = postSummary
	post.description = "Like GET, but as if the documents in the body were applied. Nothing is stored."
	post.params = slices.Concat(get.params, analysisPruneParams(), postParams)
	post.body = documentsBody()
	post.problems = problemStatuses(bodyProblems(http.StatusNotFound, http.StatusConflict)...)
	routes.add(post)
}
