package jar

import (
	"fmt"
	"slices"

	"chancery/formats"
	"chancery/formats/cms"
)

// defaultStem names the files of a signature unless the user does.
const defaultStem = "SIGNER"

// stem returns the name of a signature's files.
func (s *signer) stem() string {
	stem, _, _ := signatureFile(s.file.Name)
	return stem
}

// keepOthers leaves only the signers that stay, and returns the stem of the new signer: the requested stem, or a free stem if that is "".
func (c *content) keepOthers(wanted string, o formats.Options) (string, error) {
	var kept []*signer
	for _, s := range c.signers {
		if o.Replace {
			break
		}

		block, err := c.Read(s.block, maxBlock)
		if err != nil {
			return "", err
		}
		holder := cms.SignerOf(block)
		if o.IsOwn(holder) {
			continue
		}

		if _, err := cms.Parse(block); err != nil {
			return "", formats.SignedByOther(formats.NameOf(holder), fmt.Sprintf("%s cannot be kept (%v)", s.block.Name, err))
		}
		if s.stem() == wanted {
			return "", formats.SignedByOther(formats.NameOf(holder), "that signature has the name "+wanted+", so choose another")
		}

		// The signature file is copied as it is, so it must be a file that a verifier will read.
		if _, err := c.read(s); err != nil {
			return "", fmt.Errorf("%s: %w", s.file.Name, err)
		}
		kept = append(kept, s)
	}

	if len(kept) >= maxSigners {
		return "", formats.SignedByOther("", fmt.Sprintf("at most %d signatures are allowed", maxSigners))
	}
	c.signers = kept
	if wanted != "" {
		return wanted, nil
	}

	stem := defaultStem
	for n := 2; c.hasSigner(stem); n++ {
		stem = fmt.Sprint(defaultStem, n)
	}
	return stem, nil
}

func (c *content) hasSigner(stem string) bool {
	return slices.ContainsFunc(c.signers, func(s *signer) bool { return s.stem() == stem })
}
