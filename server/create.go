package server

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/big"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

const (
	maxKeyLength = 255
	// A generated name ends with suffixLength digits in base suffixBase.
	suffixLength = 10
	suffixBase   = 36 // 0-9 and a-z
)

func (s *Server) addCreateRoute(routes *router, col collection) {
	documents := jsonOrYAML(routes.doc.schemas.Kind(col.Kind, schema.Input))
	created := responsesWith(kindSchema(col.Kind), http.StatusCreated, http.StatusAccepted)
	keyParam := headerParam(api.HeaderIdempotencyKey, "client-chosen key of 1 to 255 printable ASCII characters, unique for each resource")
	var role auth.Role // a VPC's name is in the body, so createResource checks the role
	if col.Kind != model.KindVPC {
		role = auth.Editor
	}

	routes.add(route{
		method: http.MethodPost, path: col.listPattern(), id: "create" + string(col.Kind), tag: col.Path, role: role,
		summary: "Create a new " + string(col.Kind),
		description: "If metadata.name is omitted, a name is generated. Repeating a request with the same Idempotency-Key " +
			"returns the resource that it created, on any server, for as long as that resource exists.",
		params:    slices.Concat([]*huma.Param{keyParam}, writeParams()),
		body:      documents,
		responses: created,
		headers:   []string{"ETag", "Location", api.HeaderIdempotencyReplayed},
		problems:  problemStatuses(bodyProblems(http.StatusNotFound, http.StatusConflict)...),
		handle:    func(c *requestContext) (*response, error) { return s.createResource(c, col) },
	})
}

func (s *Server) createResource(c *requestContext, col collection) (*response, error) {
	if err := c.requireRoleInAnyVPC(auth.Editor); err != nil {
		return nil, err
	}

	// The generated name applies only if the body has none. It derives from the idempotency key, so that
	// a repeated request finds the resource of the first one.
	id := col.resourceID(c)
	key, err := idempotencyKey(c, col.listPattern())
	if err != nil {
		return nil, err
	}
	id.Name = col.NamePrefix + "-" + s.nameSuffix(key)

	data, err := c.readBody(jsonType, yamlType)
	if err != nil {
		return nil, err
	}
	r, err := parseResource(data, id, false)
	if err != nil {
		return nil, err
	}
	if !c.principal.HasRole(auth.Editor, r.Scope()) {
		return nil, roleRequired(auth.Editor, r.Scope())
	}

	if r.Request, err = requestFingerprint(key, r); err != nil {
		return nil, err
	}
	edited, pending, err := s.executeEdit(c, engine.Edit{ID: r.ID(), Change: func(current *model.Resource) (*model.Resource, error) {
		return resolveCreate(current, r)
	}})
	if err != nil {
		return nil, err
	}

	resp := c.resourceResponse(edited, http.StatusCreated, pending)
	resp.header["Location"] = resourcePath(r.ID())
	if edited.Existed {
		resp.header[api.HeaderIdempotencyReplayed] = "true"
	}
	return resp, nil
}

// resolveCreate returns r if the resource does not exist yet, or current if an identical request
// created it. Otherwise it returns a problem.
func resolveCreate(current, r *model.Resource) (*model.Resource, error) {
	if current == nil {
		return r, nil
	}

	key, body, _ := strings.Cut(r.Request, " ")
	storedKey, storedBody, _ := strings.Cut(current.Request, " ")
	switch {
	case key == "" || key != storedKey:
		return nil, problem.New(problem.Exists, "%s already exists", current.ID())
	case body != storedBody:
		return nil, problem.NewKeyReused(current.ID())
	}
	return current, nil
}

// idempotencyKey returns a hash of the Idempotency-Key header, scoped to the caller and the
// collection, or "" if there is no header. All servers compute the same value.
func idempotencyKey(c *requestContext, pattern string) (string, error) {
	values := c.request.Header.Values(api.HeaderIdempotencyKey)
	if len(values) == 0 {
		return "", nil
	}

	key := values[0]
	isUnprintable := func(r rune) bool { return r < ' ' || r > '~' }
	if len(values) > 1 || key == "" || len(key) > maxKeyLength || strings.ContainsFunc(key, isUnprintable) {
		return "", problem.New(problem.Malformed,
			"%s must be a single value of 1 to %d printable ASCII characters", api.HeaderIdempotencyKey, maxKeyLength)
	}
	return hashParts(c.principal.Name, pattern, c.pathParam("vpc"), key), nil
}

// requestFingerprint returns the value stored with a resource to recognize retries: the hashes of
// the key and the body. It is empty if key is.
func requestFingerprint(key string, r *model.Resource) (string, error) {
	if key == "" {
		return "", nil
	}
	stored, err := model.MarshalStored(r)
	if err != nil {
		return "", fmt.Errorf("encoding the request: %w", err)
	}
	return key[:16] + " " + hashParts(string(stored))[:16], nil
}

// nameSuffix derives the suffix of a generated name from the idempotency key, or picks a random
// suffix if key is empty.
func (s *Server) nameSuffix(key string) string {
	n := new(big.Int)
	if key == "" {
		n.SetUint64(s.rand())
	} else {
		n.SetString(key, 16)
	}

	suffixCount := new(big.Int).Exp(big.NewInt(suffixBase), big.NewInt(suffixLength), nil)
	n.Mod(n, suffixCount)
	text := n.Text(suffixBase)
	return strings.Repeat("0", suffixLength-len(text)) + text
}

// hashParts returns the SHA-256 of the parts. Length prefixes keep their boundaries unambiguous.
func hashParts(parts ...string) string {
	h := sha256.New()
	for _, part := range parts {
		_, _ = fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(h.Sum(nil))
}
