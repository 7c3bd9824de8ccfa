package export

import (
	"archive/zip"
	"bufio"
	"compress/flate"
	"context"
	"io"
	"io/fs"
	"os"
	"time"
)

// packer writes a zip file.
type packer struct {
	buffered *bufio.Writer
	zip      *zip.Writer
	made     time.Time
	buffer   []byte
}

func newPacker(w io.Writer) (*packer, error) {
	p := &packer{buffered: bufio.NewWriterSize(w, 256<<10), made: time.Now(), buffer: make([]byte, 256<<10)}
	p.zip = zip.NewWriter(p.buffered)

	// Most of a log is hashes and signatures, which no level makes smaller.
	deflater, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		return nil, err
	}
	p.zip.RegisterCompressor(zip.Deflate, func(to io.Writer) (io.WriteCloser, error) {
		deflater.Reset(to)
		return deflater, nil
	})

	return p, nil
}

func (p *packer) close() error {
	if err := p.zip.Close(); err != nil {
		return err
	}
	return p.buffered.Flush()
}

// addFolder adds the files below root in dir, except the files in the folder skip.
func (p *packer) addFolder(ctx context.Context, dir, root, skip string, progress Progress) error {
	files := os.DirFS(dir)
	names, total, err := listFiles(files, root, skip)
	if err != nil {
		return err
	}

	var done uint64
	for _, name := range names {
		err := p.add(ctx, files, name, func(more uint64) {
			done += more
			progress(StepPacking, done, total)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// listFiles returns the names of files, and their size together.
func listFiles(files fs.FS, root, skip string) (names []string, total uint64, err error) {
	err = fs.WalkDir(files, root, func(name string, entry fs.DirEntry, err error) error {
		if name == skip {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() {
			return err
		}

		info, err := entry.Info()
		if err != nil {
			return err
		}

		names = append(names, name)
		total += uint64(info.Size())
		return nil
	})
	return names, total, err
}

func (p *packer) add(ctx context.Context, files fs.FS, name string, written func(bytes uint64)) error {
	f, err := files.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()

	member, err := p.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: p.made})
	if err != nil {
		return err
	}

	// A file may have gigabytes, so progress and the end of ctx are seen between its parts.
	for ctx.Err() == nil {
		n, err := io.CopyBuffer(member, io.LimitReader(f, 4<<20), p.buffer)
		if err != nil || n == 0 {
			return err
		}
		written(uint64(n))
	}
	return ctx.Err()
}
