aws kms encrypt --key-id alias/orders --plaintext fileb://secret --encryption-context a=b --query CiphertextBlob --output text | base64 -d > blob
aws kms decrypt --ciphertext-blob fileb://blob --encryption-context a=b --query Plaintext --output text | base64 -d | cmp - secret
refused InvalidCiphertextException aws kms decrypt --ciphertext-blob fileb://blob
