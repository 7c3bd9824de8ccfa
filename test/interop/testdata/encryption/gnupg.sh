. "$SCRIPTS/agent.sh"
mkdir -m 700 .gnupg
grip=$(. ./doc.gnupg | head -n 1 | cut -d ' ' -f 3)
gpg --batch --generate-key <<END
%no-protection
Key-Type: eddsa
Key-Curve: ed25519
Subkey-Type: rsa
Subkey-Grip: $grip
Subkey-Usage: encrypt
Name-Email: inbox@example.org
END
gpg --batch -e -r inbox@example.org secret
gpg --batch -d secret.gpg | cmp - secret || fail "not decrypted"
await $! grep msg=decrypted agent.log
