package fileview

import (
	"crypto/sha256"
	"fmt"

	"github.com/pinfold/pinfold/api"
)

// PageSize is the number of entries on a page. It fills the rows of 3, 4, 5 or 6 pictures.
const PageSize = 60

// Entries is one page of a folder, as the template "folder-entries" shows it.
type Entries struct{ Folders, Pictures, Files []Entry }

// Entry is a file or folder in a list.
type Entry struct{ ID, Name, URL, Icon, Size, Thumbnail string }

// Add adds the entry at a path, with the address that opens it. The address of the thumbnail is
// used only if the file can have one.
func (f *Entries) Add(link api.Link, file, address, thumbnail string) {
	e := Entry{ID: EntryID(file), Name: link.Name, URL: address, Icon: FileIcon(link.Name), Size: Size(link.Size)}
	switch {
	case link.Missing:
		e.Size = "missing"
		f.Files = append(f.Files, e)
	case link.Dir:
		e.Icon = "folder"
		f.Folders = append(f.Folders, e)
	case IsPictureOrVideo(link.Name):
		if HasThumbnail(link.Name) {
			e.Thumbnail = thumbnail
		}
		f.Pictures = append(f.Pictures, e)
	default:
		f.Files = append(f.Files, e)
	}
}

// EntryID returns the ID of the element for the entry at a path.
func EntryID(file string) string { return fmt.Sprintf("file-%.8x", sha256.Sum256([]byte(file))) }

// inSameSeries reports whether the viewer goes from the open file to an entry. Pictures and videos
// form one series, and the other files another.
func inSameSeries(open, e api.Link) bool {
	return !e.Dir && !e.Missing && IsPictureOrVideo(e.Name) == IsPictureOrVideo(open.Name)
}

// Position returns the place of entry i in its series; see Neighbour. In a folder with several pages,
// it counts all entries.
func Position(page api.FolderPage, i int) (number, total int) {
	if len(page.Entries) < page.Total {
		return page.Offset + i + 1, page.Total
	}
	for j, e := range page.Entries {
		if j == i || inSameSeries(page.Entries[i], e) {
			total++
		}
		if j == i {
			number = total
		}
	}
	return number, total
}

// Neighbour returns the file before (step -1) or after (step 1) entry i of a page. Pictures and
// videos form one series, and the other files another. It calls list for a few further pages.
func Neighbour(page api.FolderPage, i, step int, list func(offset int) (api.FolderPage, error)) (_ api.Link, found bool) {
	const maxPages = 4
	open := page.Entries[i]
	for range maxPages {
		for i += step; i >= 0 && i < len(page.Entries); i += step {
			if inSameSeries(open, page.Entries[i]) {
				return page.Entries[i], true
			}
		}

		offset := page.Offset + step*PageSize
		if offset < 0 || offset >= page.Total {
			break
		}

		var err error
		if page, err = list(offset); err != nil {
			break
		}

		i = -1
		if step < 0 {
			i = len(page.Entries)
		}
	}
	return api.Link{}, false
}
