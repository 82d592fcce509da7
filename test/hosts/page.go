package hosts

import (
	"fmt"
	"regexp"
	"strings"
)

// A Block is a fenced code block of a guide.
type Block struct {
	Line     int    // of the opening fence, starting at 1
	Section  string // the last heading before the block
	Language string
	Text     string
	Host     string // empty unless it is an sh block marked "run on"
}

var (
	runMarker    = regexp.MustCompile(`^<!-- run on: (\w+) -->$`)
	notRunMarker = regexp.MustCompile(`^<!-- not run: \S.* -->$`)
	heading      = regexp.MustCompile(`^#+ (.*)`)
	openingFence = regexp.MustCompile("^```(sh|console|text|xml|yaml)$")
)

// ParseBlocks returns the code blocks of a Markdown page. It returns an error for
// anything that could hide commands from the test: an sh block without a marker,
// a fence that is indented, or an unknown language such as "bash".
func ParseBlocks(page string) ([]Block, error) {
	var blocks []Block
	var section string
	lines := strings.Split(page, "\n")
	for i := 0; i < len(lines); i++ {
		if match := heading.FindStringSubmatch(lines[i]); match != nil {
			section = match[1]
		}
		if !strings.Contains(lines[i], "```") {
			continue
		}
		fence := openingFence.FindStringSubmatch(lines[i])
		if fence == nil {
			return nil, fmt.Errorf("line %d: a code block must start with a line that matches %s", i+1, openingFence)
		}
		block := Block{Line: i + 1, Section: section, Language: fence[1]}
		if block.Language == "sh" {
			marker := lines[max(i-1, 0)]
			if match := runMarker.FindStringSubmatch(marker); match != nil {
				block.Host = match[1]
			} else if !notRunMarker.MatchString(marker) {
				return nil, fmt.Errorf("line %d: put <!-- run on: HOST --> or <!-- not run: REASON --> before the sh block", i+1)
			}
		}
		for i++; i < len(lines) && lines[i] != "```"; i++ {
			block.Text += lines[i] + "\n"
		}
		if i == len(lines) {
			return nil, fmt.Errorf("line %d: the code block does not end", block.Line)
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}
