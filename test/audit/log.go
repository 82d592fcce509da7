package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"
)

// Transaction is one committed transaction of a database's log.
type Transaction struct {
	// Number is that of the record in the file, as ovsdb-tool's show-log prints
	// it; of a clustered database it is the index in Raft's log.
	Number  int
	Date    time.Time
	Comment string
	// Snapshot is set if the transaction replaces the whole database.
	Snapshot bool

	schema *schema
	rows   map[string]map[string]json.RawMessage // by table and UUID; null for a deleted row
	isDiff bool                                  // sets and maps are given as differences
}

func (t Transaction) String() string {
	s := fmt.Sprintf("transaction %d (%s)", t.Number, t.Date.UTC().Format("15:04:05.000"))
	if t.Comment != "" {
		s += " " + strconv.Quote(t.Comment)
	}
	return s
}

// ReadLog calls visit for each committed transaction of a database file, of a
// standalone or a clustered server (ovsdb(5), Database File Format), in order.
// The file may be in use; an incomplete last record is ignored. A compacted
// file starts with one transaction that holds a snapshot.
func ReadLog(path string, visit func(Transaction) error) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("opening the log: %w", err)
	}
	defer file.Close()
	l := &logReader{visit: visit}
	records := bufio.NewReaderSize(file, 1<<20)
	for {
		magic, data, err := readRecord(records)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err == nil {
			err = l.handleRecord(magic, data)
		}
		if err != nil {
			return fmt.Errorf("reading record %d of %s: %w", l.number, path, err)
		}
		l.number++
	}
}

// readRecord returns the magic word and the JSON of the next log record.
func readRecord(r *bufio.Reader) (magic string, data []byte, err error) {
	header, err := r.ReadString('\n')
	if err != nil {
		return "", nil, err
	}
	fields := strings.Fields(header)
	if len(fields) != 4 || fields[0] != "OVSDB" {
		return "", nil, fmt.Errorf("%q is not a record header", header)
	}
	length, err := strconv.Atoi(fields[2])
	if err != nil {
		return "", nil, fmt.Errorf("record length: %w", err)
	}
	data = make([]byte, length)
	_, err = io.ReadFull(r, data)
	return fields[1], data, err
}

type logReader struct {
	visit  func(Transaction) error
	schema *schema
	number int     // of the record
	log    []entry // of Raft, not known to be committed yet
}

// entry is a Raft log entry. Its data are a schema or null, and a transaction.
type entry struct {
	Index int               `json:"index"`
	Data  []json.RawMessage `json:"data"`
}

func (l *logReader) handleRecord(magic string, data []byte) error {
	if magic == "CLUSTER" {
		return l.handleRaftRecord(data)
	}
	if l.number == 0 {
		return json.Unmarshal(data, &l.schema)
	}
	tx, err := parse(data)
	if err != nil {
		return err
	}
	tx.Number, tx.schema = l.number, l.schema
	return l.visit(tx)
}

// handleRaftRecord handles a record of a clustered database. An entry replaces
// those from its index on, and is committed by a later record.
func (l *logReader) handleRaftRecord(data []byte) error {
	var r struct {
		entry
		CommitIndex  int               `json:"commit_index"`
		PrevIndex    int               `json:"prev_index"`
		PrevSnapshot []json.RawMessage `json:"prev_data"`
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return err
	}
	switch {
	case r.PrevSnapshot != nil:
		return l.commit(entry{Index: r.PrevIndex, Data: r.PrevSnapshot})
	case r.Index > 0:
		for n := len(l.log); n > 0 && l.log[n-1].Index >= r.Index; n-- {
			l.log = l.log[:n-1]
		}
		l.log = append(l.log, r.entry)
	}
	for len(l.log) > 0 && l.log[0].Index <= r.CommitIndex {
		if err := l.commit(l.log[0]); err != nil {
			return err
		}
		l.log = l.log[1:]
	}
	return nil
}

func (l *logReader) commit(e entry) error {
	if len(e.Data) != 2 {
		return nil // a change of term or membership
	}
	tx, err := parse(e.Data[1])
	if err != nil {
		return err
	}
	tx.Number, tx.Snapshot = e.Index, !bytes.Equal(e.Data[0], []byte("null"))
	if tx.Snapshot {
		if err := json.Unmarshal(e.Data[0], &l.schema); err != nil {
			return err
		}
	}
	tx.schema = l.schema
	return l.visit(tx)
}

// parse reads the JSON of a transaction. Members that begin with an underscore
// are not tables.
func parse(data []byte) (Transaction, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return Transaction{}, err
	}
	var special struct {
		Date       int64  `json:"_date"`
		Comment    string `json:"_comment"`
		Difference bool   `json:"_is_diff"`
	}
	if err := json.Unmarshal(data, &special); err != nil {
		return Transaction{}, err
	}
	tx := Transaction{Date: time.UnixMilli(special.Date), Comment: special.Comment, isDiff: special.Difference,
		rows: map[string]map[string]json.RawMessage{}}
	for table, rows := range members {
		if strings.HasPrefix(table, "_") {
			continue
		}
		var byUUID map[string]json.RawMessage
		if err := json.Unmarshal(rows, &byUUID); err != nil {
			return Transaction{}, fmt.Errorf("table %s: %w", table, err)
		}
		tx.rows[table] = byUUID
	}
	return tx, nil
}
