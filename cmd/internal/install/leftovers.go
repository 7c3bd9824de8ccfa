package install

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/cmd/internal/config"
)

// UsualPlaces are the folders in which people leave secrets.
var UsualPlaces = []string{"/root", "/home", "/mnt", "/media", filepath.Dir(config.InstalledFile)}

// The bounds of the search. A home folder can have millions of files.
const (
	maxDepth      = 3
	maxSecretSize = 16 << 10
)

// Leftovers are files that may be secrets of a CA. They are collected while the command is root, and compared with the CA afterwards.
type Leftovers struct {
	certain []string          // SO PINs and recovery keys
	keys    map[string][]byte // the SPKI of each private key, by its path
}

// FindLeftovers searches some folders for the SO PINs and recovery keys of a configuration, and for private keys. It recognizes an SO
// PIN by its file's name, follows no link, and skips what it cannot read.
func FindLeftovers(cfg *config.Config, folders []string) Leftovers {
	var soPINs []string
	for _, token := range slices.Concat(cfg.HSM.Members, cfg.HSM.Backups) {
		if path, isFile := strings.CutPrefix(token.SOPIN, "file:"); isFile {
			soPINs = append(soPINs, filepath.Base(path))
		}
	}
	recovery, _ := cfg.Backup.Keys() // chancery status reports a key that cannot be read

	found := Leftovers{keys: map[string][]byte{}}
	for _, path := range smallFiles(folders) {
		if slices.Contains(soPINs, filepath.Base(path)) {
			found.certain = append(found.certain, path)
			continue
		}
		if !slices.Contains([]string{".pem", ".key"}, filepath.Ext(path)) {
			continue
		}

		text, _ := os.ReadFile(path)
		if recovery.OpenedBy(string(text)) {
			found.certain = append(found.certain, path)
		} else if spki := publicHalf(text); spki != nil {
			found.keys[path] = spki
		}
	}
	return found
}

func smallFiles(folders []string) (paths []string) {
	for _, folder := range folders {
		_ = filepath.WalkDir(folder, func(path string, entry fs.DirEntry, _ error) error {
			if entry == nil {
				return nil
			}
			if entry.IsDir() && strings.Count(path[len(folder):], "/") >= maxDepth {
				return fs.SkipDir
			}

			if info, err := entry.Info(); err == nil && info.Mode().IsRegular() && info.Size() <= maxSecretSize {
				paths = append(paths, path)
			}
			return nil
		})
	}
	return paths
}

// publicHalf returns the SPKI of a private key in PEM, or nil.
func publicHalf(text []byte) []byte {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil
	}

	key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
	signer, isKey := key.(crypto.Signer)
	if !isKey {
		return nil
	}
	spki, _ := x509.MarshalPKIXPublicKey(signer.Public())
	return spki
}

// Of returns the paths of the secrets of a CA with some users, sorted.
func (l Leftovers) Of(users quorum.UserList) []string {
	paths := slices.Clone(l.certain)
	for path, spki := range l.keys {
		if slices.ContainsFunc(users.Officers, func(o quorum.Officer) bool { return bytes.Equal(o.SPKI, spki) }) {
			paths = append(paths, path)
		}
	}

	slices.Sort(paths)
	return paths
}
