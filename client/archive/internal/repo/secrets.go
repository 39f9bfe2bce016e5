package repo

import (
	"bytes"
	"encoding/json"
	"slices"

	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
)

// secrets are the fields that an encrypted manifest hides. The rest lets anyone list and remove archives.
type secrets struct {
	Digests  []format.Hash   `json:"digests"`
	Settings json.RawMessage `json:"settings,omitempty"`
}

// encode returns the object of a manifest or a draft.
func (r Repo) encode(m format.Manifest) ([]byte, error) {
	key, err := r.Keys.Find(m.Key())
	if err != nil {
		return nil, err
	}
	if key != nil {
		hidden := secrets{Settings: m.Settings}
		m.Images, m.Settings = slices.Clone(m.Images), nil
		for i := range m.Images {
			hidden.Digests, m.Images[i].Digest = append(hidden.Digests, m.Images[i].Digest), format.Hash{}
		}
		var out bytes.Buffer
		p, _ := json.Marshal(hidden) // Settings is valid JSON
		if err := key.Encrypt(&out, p); err != nil {
			return nil, err
		}
		m.Encrypted = out.Bytes()
	}
	return m.Encode()
}

// reveal decrypts a manifest's secrets if the key is available. Otherwise Encrypted stays set.
func reveal(m *format.Manifest, keys crypt.Keys) error {
	key, _ := keys.Find(m.Key())
	if key == nil {
		return nil
	}
	var hidden secrets
	p, err := key.Decrypt(m.Encrypted)
	if err != nil || json.Unmarshal(p, &hidden) != nil || len(hidden.Digests) != len(m.Images) {
		return format.Corrupt("the manifest cannot be decrypted")
	}
	for i, digest := range hidden.Digests {
		m.Images[i].Digest = digest
	}
	m.Settings, m.Encrypted = hidden.Settings, nil
	return nil
}
