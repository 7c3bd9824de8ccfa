// Package oracle stands in for the processes of an Oracle database whose keystore is an HSM. It makes the PKCS #11 calls that are
// known of Transparent Data Encryption, through a real module. No trace of a real database was at hand: the calls are those that
// the makers of other modules describe.
//
// Sources: Oracle's reference of ADMINISTER KEY MANAGEMENT (19c), "Configuring United Mode" (21c) and "Ability to Control Heartbeats in
// United Mode and Isolated Mode PDBs"; "Oracle TDE" in awsdocs/aws-cloudhsm-user-guide, for the library's directory and CKA_MODIFIABLE;
// and the module and guide in Cosmian/kms, for the calls, the labels and the steps of a migration.
package oracle

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/miekg/pkcs11"
)

// Handle names an object.
type Handle = pkcs11.ObjectHandle

// Keystore is the side of a [Process] that has loaded the module. Its methods have the form that net/rpc wants.
type Keystore struct {
	module  *pkcs11.Ctx
	session pkcs11.SessionHandle
}

// Open is SET KEYSTORE OPEN. It fails for a token on which Oracle would not set a key.
func (k *Keystore) Open(pin string, _ *struct{}) error {
	if err := k.module.Initialize(); err != nil {
		return err
	}

	slots, err := k.module.GetSlotList(true)
	if err != nil {
		return err
	}
	if len(slots) != 1 {
		return fmt.Errorf("there are %d tokens", len(slots))
	}
	if err := k.checkToken(slots[0]); err != nil {
		return err
	}

	k.session, err = k.module.OpenSession(slots[0], pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
	if err != nil {
		return err
	}

	return k.module.Login(k.session, pkcs11.CKU_USER, pin)
}

func (k *Keystore) checkToken(slot uint) error {
	token, err := k.module.GetTokenInfo(slot)
	if err != nil {
		return err
	}
	if token.Flags&pkcs11.CKF_WRITE_PROTECTED != 0 {
		return errors.New("the token is write-protected")
	}

	offered, err := k.module.GetMechanismList(slot)
	if err != nil {
		return err
	}

	for _, needed := range []uint{pkcs11.CKM_AES_KEY_GEN, pkcs11.CKM_AES_CBC, pkcs11.CKM_AES_CBC_PAD} {
		if !slices.ContainsFunc(offered, func(m *pkcs11.Mechanism) bool { return m.Mechanism == needed }) {
			return fmt.Errorf("the token lacks the mechanism %#x", needed)
		}
	}

	return nil
}

// GenerateKey generates a master key, and checks that it reads as it was asked for.
func (k *Keystore) GenerateKey(label string, key *Handle) (err error) {
	template := []*pkcs11.Attribute{
		pkcs11.NewAttribute(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY),
		pkcs11.NewAttribute(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
		pkcs11.NewAttribute(pkcs11.CKA_VALUE_LEN, 32),
		pkcs11.NewAttribute(pkcs11.CKA_LABEL, label),
		pkcs11.NewAttribute(pkcs11.CKA_TOKEN, true),
		pkcs11.NewAttribute(pkcs11.CKA_PRIVATE, true),
		pkcs11.NewAttribute(pkcs11.CKA_SENSITIVE, true),
		pkcs11.NewAttribute(pkcs11.CKA_EXTRACTABLE, false),
		pkcs11.NewAttribute(pkcs11.CKA_MODIFIABLE, false),
		pkcs11.NewAttribute(pkcs11.CKA_ENCRYPT, true),
		pkcs11.NewAttribute(pkcs11.CKA_DECRYPT, true),
		pkcs11.NewAttribute(pkcs11.CKA_WRAP, true),
		pkcs11.NewAttribute(pkcs11.CKA_UNWRAP, true),
	}

	*key, err = k.module.GenerateKey(k.session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_KEY_GEN, nil)}, template)
	if err != nil {
		return err
	}

	read, err := k.module.GetAttributeValue(k.session, *key, template)
	if err != nil {
		return err
	}

	for i, asked := range template {
		if !bytes.Equal(read[i].Value, asked.Value) {
			return fmt.Errorf("the attribute %#x reads as %x, not %x", asked.Type, read[i].Value, asked.Value)
		}
	}

	return nil
}

// Data is a data object. Create takes its label, and Change its handle.
type Data struct {
	Label  string
	Handle Handle
	Value  []byte
}

// Create stores a data object.
func (k *Keystore) Create(d Data, object *Handle) (err error) {
	*object, err = k.module.CreateObject(k.session, []*pkcs11.Attribute{
		pkcs11.NewAttribute(pkcs11.CKA_CLASS, pkcs11.CKO_DATA),
		pkcs11.NewAttribute(pkcs11.CKA_TOKEN, true),
		pkcs11.NewAttribute(pkcs11.CKA_PRIVATE, true),
		pkcs11.NewAttribute(pkcs11.CKA_LABEL, d.Label),
		pkcs11.NewAttribute(pkcs11.CKA_VALUE, d.Value),
	})
	return err
}

// Change sets the value of a data object.
func (k *Keystore) Change(d Data, _ *struct{}) error {
	return k.module.SetAttributeValue(k.session, d.Handle, []*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_VALUE, d.Value)})
}

// Read returns the value of an object.
func (k *Keystore) Read(object Handle, value *[]byte) error {
	read, err := k.module.GetAttributeValue(k.session, object, []*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_VALUE, nil)})
	if err != nil {
		return err
	}
	*value = read[0].Value
	return nil
}

// Class narrows a search.
type Class string

// The classes.
const (
	AnyClass   Class = ""
	DataObject Class = "data"
	SecretKey  Class = "key"
)

var classes = map[Class]uint{DataObject: pkcs11.CKO_DATA, SecretKey: pkcs11.CKO_SECRET_KEY}

// Search is the template of a search.
type Search struct {
	Label string
	Class Class
}

// Find returns the objects that match.
func (k *Keystore) Find(s Search, found *[]Handle) (err error) {
	template := []*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_LABEL, s.Label)}
	if s.Class != AnyClass {
		template = append(template, pkcs11.NewAttribute(pkcs11.CKA_CLASS, classes[s.Class]))
	}
	if err := k.module.FindObjectsInit(k.session, template); err != nil {
		return err
	}
	*found, _, err = k.module.FindObjects(k.session, 10)
	return errors.Join(err, k.module.FindObjectsFinal(k.session))
}

// Message is the input of AES-CBC.
type Message struct {
	Key      Handle
	Padded   bool
	IV, Data []byte
}

func (m Message) mechanism() []*pkcs11.Mechanism {
	if m.Padded {
		return []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_CBC_PAD, m.IV)}
	}
	return []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_CBC, m.IV)}
}

// Encrypt encrypts a table key, or a heartbeat.
func (k *Keystore) Encrypt(m Message, ciphertext *[]byte) (err error) {
	if err := k.module.EncryptInit(k.session, m.mechanism(), m.Key); err != nil {
		return err
	}
	*ciphertext, err = k.module.Encrypt(k.session, m.Data)
	return err
}

// Decrypt decrypts a table key.
func (k *Keystore) Decrypt(m Message, plaintext *[]byte) (err error) {
	if err := k.module.DecryptInit(k.session, m.mechanism(), m.Key); err != nil {
		return err
	}
	*plaintext, err = k.module.Decrypt(k.session, m.Data)
	return err
}
