// Command zip writes a zip archive to standard output. The archive depends only on the files' base
// names, modes and contents, and on $SOURCE_DATE_EPOCH.
//
// Usage:
//
//	go run ./hack/zip FILE... >ARCHIVE
package main

import (
	"archive/zip"
	"io"
	"log"
	"os"
	"strconv"
	"time"
)

func main() {
	seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		log.Fatalf("invalid SOURCE_DATE_EPOCH: %v", err)
	}
	archive := zip.NewWriter(os.Stdout)
	for _, path := range os.Args[1:] {
		if err := addFile(archive, path, time.Unix(seconds, 0).UTC()); err != nil {
			log.Fatal(err)
		}
	}
	if err := archive.Close(); err != nil {
		log.Fatal(err)
	}
}

func addFile(archive *zip.Writer, path string, modified time.Time) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}

	header := &zip.FileHeader{Name: info.Name(), Method: zip.Deflate, Modified: modified}
	header.SetMode(info.Mode())
	entry, err := archive.CreateHeader(header)
	if err != nil {
		return err
	}
	_, err = io.Copy(entry, file)
	return err
}
