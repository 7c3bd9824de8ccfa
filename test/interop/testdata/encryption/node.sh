NODE_EXTRA_CA_CERTS=root.pem node - <<'END'
const assert = require('assert'), fs = require('fs')
const { KMS } = require('@aws-sdk/client-kms')
const { buildClient, KmsKeyringNode } = require('@aws-crypto/client-node')
async function main() {
	const kms = new KMS(), { encrypt, decrypt } = buildClient()
	const arn = async (name) => (await kms.describeKey({ KeyId: 'alias/' + name })).KeyMetadata.Arn
	const orders = await arn('orders'), cluster = await arn('cluster')
	const { result } = await encrypt(new KmsKeyringNode({ generatorKeyId: orders, keyIds: [cluster] }), 'hello', { encryptionContext: { app: 'shop' } })
	fs.writeFileSync('message', result)
	for (const key of [orders, cluster]) {
		assert.equal((await decrypt(new KmsKeyringNode({ keyIds: [key] }), result)).plaintext.toString(), 'hello')
	}
	const { CiphertextBlob } = await kms.encrypt({ KeyId: orders, Plaintext: Buffer.from('x') })
	await assert.rejects(kms.decrypt({ CiphertextBlob, EncryptionContext: { a: 'b' } }), { name: 'InvalidCiphertextException' })
	// With a clock that is off, the SDK understands the error and corrects itself.
	const late = new KMS({ systemClockOffset: -20 * 60 * 1000 })
	assert((await late.decrypt({ CiphertextBlob })).$metadata.attempts > 1)
}
main()
END
test "$(chancery audit list --ciphertext message | grep -c 'context.app=shop')" = 4
