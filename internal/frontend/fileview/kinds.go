package fileview

import (
	"errors"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/text/textfile"
)

// The content types of files that need more than an element of a page.
const (
	PDFType  = "application/pdf"
	TIFFType = "image/tiff"
)

// mediaTypes contains the content types of files that browsers can show, by extension. HTML and SVG
// are missing, because they can contain scripts.
var mediaTypes = map[string]string{
	".avif": "image/avif", ".bmp": "image/bmp", ".gif": "image/gif", ".heic": "image/heic", ".jpeg": "image/jpeg", ".jpg": "image/jpeg",
	".png": "image/png", ".tif": "image/tiff", ".tiff": "image/tiff", ".webp": "image/webp",
	".aac": "audio/aac", ".flac": "audio/flac", ".m4a": "audio/mp4", ".mp3": "audio/mpeg", ".ogg": "audio/ogg", ".opus": "audio/ogg", ".wav": "audio/wav",
	".m4v": "video/mp4", ".mkv": "video/x-matroska", ".mov": "video/quicktime", ".mp4": "video/mp4", ".webm": "video/webm",
	".pdf": PDFType,
	".csv": "text/plain", ".json": "text/plain", ".log": "text/plain", ".md": "text/plain", ".srt": "text/plain", ".txt": "text/plain",
}

// MediaType returns the content type of a file that browsers can show, and otherwise "".
func MediaType(name string) string { return mediaTypes[strings.ToLower(path.Ext(name))] }

// HasThumbnail reports whether a name is that of a picture which package thumbnail can read.
func HasThumbnail(name string) bool {
	return slices.Contains([]string{"image/bmp", "image/gif", "image/jpeg", "image/png", "image/tiff", "image/webp"}, MediaType(name))
}

// IsPictureOrVideo reports whether the viewer shows a file when the user goes to the next picture.
func IsPictureOrVideo(name string) bool {
	kind, _, _ := strings.Cut(MediaType(name), "/")
	return kind == "image" || kind == "video"
}

// FileIcon returns the name of the icon for a file, based on its extension.
func FileIcon(name string) string {
	extension := strings.ToLower(path.Ext(name))
	switch kind, _, _ := strings.Cut(mediaTypes[extension], "/"); {
	case kind == "image":
		return "image"
	case kind == "audio":
		return "music"
	case kind == "video":
		return "film"
	case kind == "text" || extension == ".pdf":
		return "file-text"
	}
	return "file"
}

// HasExtension reports whether a name looks like that of a file.
func HasExtension(name string) bool {
	return MediaType(name) != "" || isExtension.MatchString(strings.ToLower(path.Ext(name)))
}

var isExtension = regexp.MustCompile(`^\.[a-z][a-z0-9]{0,4}$`)

// Content is a file as the template "content" shows it.
type Content struct {
	Name      string
	Kind      string // "image", "audio", "video", "pdf", "text", "huge", or "" if the page cannot show the file
	URL, Text string // address of the image, audio, video or PDF, or the beginning of the text
	IsCut     bool   // whether the file goes on after Text
	Away      bool   // whether the data did not arrive in time
}

// Failure returns what the page says if the browser cannot show the file at URL.
func (d Content) Failure() string {
	switch MediaType(d.Name) {
	case "image/bmp", "image/gif", "image/jpeg", "image/png", "image/webp":
		return "The browser could not show this picture."
	case TIFFType:
		return "There is no preview for this kind of TIFF file, or for one so large."
	}
	return "There is no preview for this kind of file in this browser."
}

// maxText is the maximum length of Content.Text, in bytes.
const maxText = 64 << 10

// ReadText sets Text to the beginning of a file.
func (d *Content) ReadText(file io.Reader) error {
	text := make([]byte, maxText+1)
	n, err := io.ReadFull(textfile.NewReader(file), text)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}
	d.IsCut = n > maxText
	n = min(n, maxText)

	d.Text = strings.ToValidUTF8(string(text[:n]), "\uFFFD")
	return err
}
