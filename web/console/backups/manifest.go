package backups

import (
	"archive/zip"
	"bytes"
	"net/http"
	"time"

	"chancery/ops/backup"
	"chancery/web/console/kit"
)

// downloadManifest is POST /console/backups/{name}/manifest: it makes a manifest, and sends it with its proof in one file.
func (h *Handlers) downloadManifest(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()

	m, err := h.Manifests.Manifest(ctx, r.PathValue("name"))
	if err != nil {
		return h.tokenFailed(w, r, err)
	}

	var file bytes.Buffer
	archive := zip.NewWriter(&file)
	for suffix, data := range map[string][]byte{backup.ManifestSuffix: m.Manifest, backup.ProofSuffix: m.Proof} {
		part, err := archive.CreateHeader(&zip.FileHeader{Name: m.Name + suffix, Method: zip.Deflate, Modified: time.Now()})
		if err != nil {
			return err
		}
		if _, err := part.Write(data); err != nil {
			return err
		}
	}

	if err := archive.Close(); err != nil {
		return err
	}

	return kit.Download(w, "application/zip", m.Name+".zip", file.Bytes())
}
