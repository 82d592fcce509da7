// Command docsite copies the repository's Markdown pages and their images into DIR, as the source of an
// mdBook. It turns links to other files into links to the repository, and derives the navigation from
// docs/README.md. Run it with "make docs-site".
//
// Usage, in the root of the repository:
//
//	go run ./hack/docsite DIR
package main

import (
	"fmt"
	"log"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	repositoryURL = "https://github.com/ovn-vpc/ovn-vpc/tree/main/"
	providerDocs  = "cmd/terraform-provider-ovnvpc/docs"
	// contentsPage lists the pages in docs.
	contentsPage = "docs/README.md"
)

// pagePatterns select the pages of the site.
var pagePatterns = []string{
	"*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md", "test/README.md",
	"examples/*.md", "examples/*/*.md", providerDocs + "/*.md", providerDocs + "/*/*.md",
}

var (
	// relativeLink matches a link or image. Its groups are "!" for an image, the text, the path and the anchor.
	relativeLink = regexp.MustCompile(`(!?)\[([^\[\]]*)\]\(([^):#]+)(#[^)]*)?\)`)
	frontMatter  = regexp.MustCompile(`(?s)\A---\n.*?\n---\n`)
	title        = regexp.MustCompile(`(?m)^# (.*)`)
)

// site holds the content of files by their path, which is the same in the repository and in the book.
type site map[string]string

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: docsite DIR")
	}
	if err := writeBook(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func writeBook(dir string) error {
	pages, err := readPages()
	if err != nil {
		return err
	}
	summary, err := buildSummary(pages)
	if err != nil {
		return err
	}
	book := site{"SUMMARY.md": summary}
	for page := range pages {
		if err := addPage(book, pages, page); err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
	}
	for name, content := range book {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func readPages() (site, error) {
	pages := site{}
	for _, pattern := range pagePatterns {
		names, err := filepath.Glob(pattern)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			data, err := os.ReadFile(name)
			if err != nil {
				return nil, err
			}
			pages[name] = frontMatter.ReplaceAllString(string(data), "")
		}
	}
	return pages, nil
}

// findPage returns the page for the target of a link. A directory stands for its index.md. It does not
// stand for its README.md, because the reader of an example also needs the other files.
func (s site) findPage(target string) (page string, found bool) {
	for _, page := range []string{target, path.Join(target, "index.md")} {
		if _, found := s[page]; found {
			return page, true
		}
	}
	return "", false
}

// addPage adds a page and its images to the book. It fails if a link leads to a file that does not exist.
func addPage(book, pages site, page string) error {
	var replacements []string
	for _, match := range relativeLink.FindAllStringSubmatch(pages[page], -1) {
		isImage, text, destination, anchor := match[1] == "!", match[2], match[3], match[4]
		target := path.Join(path.Dir(page), destination)
		if _, err := os.Stat(target); err != nil {
			return fmt.Errorf("broken link: %w", err)
		}
		if isImage {
			data, err := os.ReadFile(target)
			if err != nil {
				return err
			}
			book[target] = string(data)
			continue
		}
		url := repositoryURL + target
		if targetPage, found := pages.findPage(target); found {
			url = strings.Repeat("../", strings.Count(page, "/")) + targetPage
		}
		replacements = append(replacements, match[0], "["+text+"]("+url+anchor+")")
	}
	book[page] = strings.NewReplacer(replacements...).Replace(pages[page])
	return nil
}
