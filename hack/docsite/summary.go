package main

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// summary is mdBook's SUMMARY.md, the navigation. mdBook renders only the pages that it lists.
type summary struct {
	text strings.Builder
	// unlisted holds the pages that the text does not have yet.
	unlisted site
}

// buildSummary returns the navigation: the headings and links of contentsPage, and then the remaining pages outside docs.
// It fails if that leaves out a page.
func buildSummary(pages site) (string, error) {
	s := &summary{unlisted: maps.Clone(pages)}
	s.addPage(0, "README.md")
	s.addPage(0, contentsPage)
	s.addContents(pages[contentsPage])

	s.addPart("More")
	s.addPage(0, "examples/README.md")
	s.addDirectory(1, "examples/")
	s.addPage(0, providerDocs+"/index.md")
	s.addDirectory(1, providerDocs+"/resources/")
	s.addDirectory(1, providerDocs+"/data-sources/")
	s.addDirectory(1, providerDocs+"/functions/")
	for _, page := range s.listUnlisted() {
		if path.Dir(page) != "." {
			return "", fmt.Errorf("%s is not in the navigation: link to it from %s", page, contentsPage)
		}
		s.addPage(0, page)
	}
	return "# Summary\n\n" + s.text.String(), nil
}

// addContents adds the headings of contentsPage, and its first link to each page. The examples have their own list.
// A link to a section does not count. The pages of an indented line go below the page before them.
func (s *summary) addContents(contents string) {
	for line := range strings.SplitSeq(contents, "\n") {
		if strings.HasPrefix(line, "##") {
			s.addPart(strings.TrimLeft(line, "# "))
		}
		depth := 0
		if strings.HasPrefix(line, "  ") {
			depth = 1
		}
		for _, match := range relativeLink.FindAllStringSubmatch(line, -1) {
			if anchor := match[4]; anchor != "" {
				continue
			}
			page, found := s.unlisted.findPage(path.Join("docs", match[3]))
			if found && !strings.HasPrefix(page, "examples/") {
				s.addPage(depth, page)
			}
		}
	}
}

func (s *summary) addPart(heading string) {
	fmt.Fprintf(&s.text, "\n# %s\n\n", heading)
}

func (s *summary) addDirectory(depth int, dir string) {
	for _, page := range s.listUnlisted() {
		if strings.HasPrefix(page, dir) {
			s.addPage(depth, page)
		}
	}
}

// addPage lists a page under its title, or under its path if it has none.
func (s *summary) addPage(depth int, page string) {
	name := page
	if match := title.FindStringSubmatch(s.unlisted[page]); match != nil {
		name = match[1]
	}
	fmt.Fprintf(&s.text, "%s- [%s](%s)\n", strings.Repeat("  ", depth), name, page)
	delete(s.unlisted, page)
}

func (s *summary) listUnlisted() []string {
	return slices.Sorted(maps.Keys(s.unlisted))
}
