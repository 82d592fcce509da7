package plug

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The status of an attachment that has no interface is stored as an annotation in the external_ids
// of the integration bridge. The key is one of these prefixes followed by VPC/NAME.
const (
	failedKeyPrefix    = nbdb.KeyPrefix + "failed/"    // failureAnnotation as JSON
	unpluggedKeyPrefix = nbdb.KeyPrefix + "unplugged/" // removalAnnotation as JSON
)

// maxRemovalAnnotations is the number of recent removals that are kept.
const maxRemovalAnnotations = 20

// failureAnnotation records why an attachment's interface could not be created.
type failureAnnotation struct {
	Owner string    `json:"owner"`
	Error string    `json:"error"`
	Since time.Time `json:"since"`
}

// removalAnnotation describes an interface that has been unplugged.
type removalAnnotation struct {
	Owner      string         `json:"owner"`
	Interface  string         `json:"interface"`
	Type       model.PlugType `json:"type"`
	At         time.Time      `json:"at"`
	PostDelete *Execution     `json:"postDelete,omitempty"`
}

// decodeAnnotation parses a JSON value from external_ids. It returns the zero value if text is
// empty or invalid.
func decodeAnnotation[T any](text string) T {
	var annotation T
	if err := json.Unmarshal([]byte(text), &annotation); err != nil {
		return *new(T)
	}
	return annotation
}

func encodeAnnotation(annotation any) string {
	text, err := json.Marshal(annotation)
	if err != nil {
		return "" // unreachable: all annotation types can be encoded
	}
	return string(text)
}

// recordError stores a reconciliation error on the port's interface, or on the bridge if the port
// has no interface.
func (t *task) recordError(ctx context.Context, cause error) error {
	if len(t.have) > 0 {
		if t.have[0].ExternalIDs[keyError] == cause.Error() {
			return nil
		}
		return t.setExternalIDs(ctx, t.have[0], map[string]string{keyError: cause.Error()})
	}

	key := failedKeyPrefix + t.want.Attachment
	annotation := decodeAnnotation[failureAnnotation](t.vs.Bridges[t.bridge].ExternalIDs[key])
	if annotation.Owner == t.opts.Owner && annotation.Error == cause.Error() {
		return nil
	}
	if annotation.Owner != t.opts.Owner {
		annotation = failureAnnotation{Owner: t.opts.Owner, Since: t.opts.Now().UTC().Truncate(time.Second)}
	}
	annotation.Error = cause.Error()

	ctx, cancel := context.WithTimeout(ctx, t.opts.Timeout)
	defer cancel()
	if err := t.ovs.SetBridge(ctx, t.bridge, map[string]string{key: encodeAnnotation(annotation)}); err != nil {
		return fmt.Errorf("updating external_ids of bridge %s: %w", t.bridge, err)
	}
	return nil
}

// removalExternalIDs returns the bridge annotation that records the removal of iface.
func (t *task) removalExternalIDs(iface managedInterface, hook *Execution) map[string]string {
	return map[string]string{unpluggedKeyPrefix + iface.config.Attachment: encodeAnnotation(removalAnnotation{
		Owner:      t.opts.Owner,
		Interface:  iface.Name,
		Type:       iface.config.Plug.Type,
		At:         t.opts.Now().UTC().Truncate(time.Second),
		PostDelete: hook,
	})}
}

// pruneAnnotations deletes the annotations of resolved failures and of all but the most recent
// removals. ids holds the bridge's external_ids.
func (s *session) pruneAnnotations(
	ctx context.Context, ids map[string]string, want map[string]*desiredPlug, have map[string][]managedInterface,
) error {
	failing := map[string]bool{}
	for port, plug := range want {
		failing[plug.Attachment] = len(have[port]) == 0
	}

	drop := map[string]string{} // SetBridge deletes the keys with an empty value
	var removals []string
	for key, text := range ids {
		name, isFailure := strings.CutPrefix(key, failedKeyPrefix)
		if isFailure && !failing[name] && decodeAnnotation[failureAnnotation](text).Owner == s.opts.Owner {
			drop[key] = ""
		}
		if strings.HasPrefix(key, unpluggedKeyPrefix) && decodeAnnotation[removalAnnotation](text).Owner == s.opts.Owner {
			removals = append(removals, key)
		}
	}

	// Sort the newest removals to the front.
	slices.SortFunc(removals, func(a, b string) int {
		timeA := decodeAnnotation[removalAnnotation](ids[a]).At
		timeB := decodeAnnotation[removalAnnotation](ids[b]).At
		return cmp.Or(timeB.Compare(timeA), strings.Compare(a, b))
	})
	for _, key := range removals[min(maxRemovalAnnotations, len(removals)):] {
		drop[key] = ""
	}

	if len(drop) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	return s.ovs.SetBridge(ctx, s.bridge, drop)
}
