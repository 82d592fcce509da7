package connections

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file keeps the records of a Recorder in a file, so that they survive a restart of the agent. Package
// observe calls Load at the start, SaveIfDue periodically, and Close at the end.

const (
	saveInterval = time.Minute
	// restPerSavedRecord limits how often a change of the ports causes an earlier save.
	restPerSavedRecord = 500 * time.Microsecond
	fileVersion        = 1
	// maxFileSize is more than maxRecords can need.
	maxFileSize = 64 << 20
)

// fileHeader is the first line of the file. Each further line is a savedVPC, so that only one VPC at a
// time is in memory twice.
type fileHeader struct {
	Version int `json:"version"`
	// IsFinal is true if the agent has recorded nothing after it wrote the file.
	IsFinal  bool                    `json:"final"`
	Bindings map[string]savedBinding `json:"bindings"`
}

type savedBinding struct {
	Datapath     string `json:"datapath"`
	HasLeftovers bool   `json:"hasLeftovers,omitempty"`
}

type savedVPC struct {
	Name   string    `json:"vpc"`
	ReadAt time.Time `json:"readAt,omitzero"`
	api.AgentConnections
}

// path returns a different file for each installation.
func (r *Recorder) path() string {
	if r.opts.Owner == "default" {
		return filepath.Join(r.opts.StateDir, "connections.json")
	}
	return filepath.Join(r.opts.StateDir, "connections-"+url.PathEscape(r.opts.Owner)+".json")
}

// Load reads the file, if it exists. After an error, the Recorder works as if there were none.
func (r *Recorder) Load() error {
	file, err := os.Open(r.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()

	if info, err := file.Stat(); err == nil && info.Size() > maxFileSize {
		return fmt.Errorf("%s is larger than %d MB", r.path(), maxFileSize>>20)
	}
	if err := r.decode(json.NewDecoder(file)); err != nil {
		return fmt.Errorf("%s: %w", r.path(), err)
	}
	return nil
}

func (r *Recorder) decode(decoder *json.Decoder) error {
	var header fileHeader
	if err := decoder.Decode(&header); err != nil {
		return err
	}
	if header.Version != fileVersion {
		return fmt.Errorf("unknown version %d", header.Version)
	}

	summaries := map[string]*summary{}
	for {
		var saved savedVPC
		if err := decoder.Decode(&saved); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}

		s, err := restoreSummary(saved.AgentConnections)
		if err != nil {
			return fmt.Errorf("VPC %q: %w", saved.Name, err)
		}
		// After a crash, readAt stays zero, so that the next read reports a gap.
		if header.IsFinal {
			s.readAt = saved.ReadAt
		}
		s.prune(r.now())
		summaries[saved.Name] = s
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.summaries = summaries
	for name, saved := range header.Bindings {
		r.bindings[name] = &binding{datapath: saved.Datapath}
		if saved.HasLeftovers {
			r.bindings[name].leftovers = newLeftovers()
		}
	}
	return nil
}

func restoreSummary(saved api.AgentConnections) (*summary, error) {
	if err := model.ParseEnums(&saved); err != nil {
		return nil, err
	}

	s := newSummary()
	s.recordingSince = saved.RecordingSince
	s.awaitsRead = true
	maps.Copy(s.gaps, saved.Gaps)
	for _, savedPort := range saved.Ports {
		port := s.ensurePort(portID{datapath: savedPort.Datapath, attachment: savedPort.Attachment})
		port.since = savedPort.Since
		for _, c := range savedPort.Items {
			if c.State.Strength() == 0 || !c.Client.IsValid() || !c.Server.IsValid() {
				return nil, fmt.Errorf("attachment %q has an invalid connection", port.attachment)
			}
			s.put(parseRecord(port, c))
		}
	}
	return s, nil
}

// SaveIfDue saves the records if the file is a minute old or the ports have changed.
// It returns the error of the last attempt.
func (r *Recorder) SaveIfDue() error {
	rest := time.Duration(r.countRecords()) * restPerSavedRecord
	r.mu.Lock()
	age := r.opts.Now().Sub(r.savedAt)
	isDueEarly := r.needsSave && age >= rest
	r.mu.Unlock()

	if isDueEarly || age >= saveInterval {
		r.saveErr = r.save(fileHeader{Version: fileVersion})
	}
	return r.saveErr
}

// Close reads the table a last time, closes it, and saves the records.
func (r *Recorder) Close(ctx context.Context) error {
	r.readMu.Lock()
	defer r.readMu.Unlock()

	r.read(ctx)
	r.closeTable()
	r.isClosed = true
	return r.save(fileHeader{Version: fileVersion, IsFinal: true})
}

// prepareSave prunes the records, and returns the names of the recorded VPCs and the bindings.
func (r *Recorder) prepareSave() (vpcs []string, bindings map[string]savedBinding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.savedAt = r.opts.Now()
	r.needsSave = false

	for _, s := range r.summaries {
		s.prune(r.now())
	}
	r.shareLimit()

	bindings = map[string]savedBinding{}
	for name, b := range r.bindings {
		bindings[name] = savedBinding{Datapath: b.datapath, HasLeftovers: b.leftovers != nil}
	}
	return slices.Sorted(maps.Keys(r.summaries)), bindings
}

// save replaces the file, or removes it if no VPC is recorded.
func (r *Recorder) save(header fileHeader) error {
	var vpcs []string
	vpcs, header.Bindings = r.prepareSave()

	var err error
	if len(vpcs) == 0 {
		err = removeFile(r.path())
	} else {
		err = replaceFile(r.path(), func(w io.Writer) error { return r.encode(json.NewEncoder(w), header, vpcs) })
	}
	if err != nil {
		r.metrics.saveFailures.Inc()
	}
	return err
}

func (r *Recorder) encode(encoder *json.Encoder, header fileHeader, vpcs []string) error {
	if err := encoder.Encode(header); err != nil {
		return err
	}
	for _, vpc := range vpcs {
		if saved, exists := r.copyVPC(vpc); exists {
			if err := encoder.Encode(saved); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Recorder) copyVPC(vpc string) (savedVPC, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.summaries[vpc]
	if s == nil {
		return savedVPC{}, false
	}
	return savedVPC{Name: vpc, ReadAt: s.readAt, AgentConnections: s.describe()}, true
}

// replaceFile writes a file so that a crash leaves either the old or the new content.
func replaceFile(path string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	buffer := bufio.NewWriter(file)
	if err := errors.Join(write(buffer), buffer.Flush(), file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return os.Rename(file.Name(), path)
}

// removeFile removes a file, and what a crash during replaceFile has left.
func removeFile(path string) error {
	for _, name := range []string{path, path + ".new"} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
