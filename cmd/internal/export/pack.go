package export

import (
	"archive/zip"
	"bufio"
	"compress/flate"
	"context"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"
)

// pack writes the files of a folder as a zip file.
func pack(ctx context.Context, w io.Writer, dir string, progress Progress) error {
	files := os.DirFS(dir)
	names, total, err := listFiles(files)
	if err != nil {
		return err
	}

	buffered := bufio.NewWriterSize(w, 256<<10)
	z := zip.NewWriter(buffered)

	// Most of a log is hashes and signatures, which no level makes smaller.
	deflater, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		return err
	}
	z.RegisterCompressor(zip.Deflate, func(to io.Writer) (io.WriteCloser, error) {
		deflater.Reset(to)
		return deflater, nil
	})

	p := packer{zip: z, made: time.Now(), total: total, progress: progress, buffer: make([]byte, 256<<10)}
	for _, name := range names {
		if err := p.add(ctx, files, name); err != nil {
			return err
		}
	}

	if err := z.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

// listFiles returns the names of all files, those at the top first, and their size together.
func listFiles(files fs.FS) (names []string, total uint64, err error) {
	var below []string
	err = fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		info, err := entry.Info()
		if err != nil {
			return err
		}
		total += uint64(info.Size())

		if strings.Contains(name, "/") {
			below = append(below, name)
		} else {
			names = append(names, name)
		}
		return nil
	})

	return append(names, below...), total, err
}

type packer struct {
	zip         *zip.Writer
	made        time.Time
	done, total uint64
	progress    Progress
	buffer      []byte
}

func (p *packer) add(ctx context.Context, files fs.FS, name string) error {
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

		p.done += uint64(n)
		p.progress(StepPacking, p.done, p.total)
	}
	return ctx.Err()
}
