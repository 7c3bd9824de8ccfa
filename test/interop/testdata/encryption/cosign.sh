for key in "awskms://${VAULT_ADDR#https://}/alias/release" hashivault://release; do
	cosign public-key --key "$key" > public.pem
	cosign sign-blob --yes --key "$key" --use-signing-config=false --new-bundle-format=false --tlog-upload=false --output-signature sig secret
	base64 -d sig > sig.der
	openssl dgst -sha256 -verify public.pem -signature sig.der secret
	cosign verify-blob --key "$key" --insecure-ignore-tlog --signature sig secret
done
