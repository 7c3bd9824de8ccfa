# Wraps a key that derive.sh knows too, and prints the flags with which to import it.
printf 'a key of 32 bytes, for one test.' > videos.bin
hexkey=$(od -An -v -tx1 videos.bin | tr -d ' \n')
session=$(chancery key import-session --hsm alpha --out wrap.pem 2>notes | awk '/^session/ {print $2}')
openssl rand -out aes.bin 32
openssl pkeyutl -encrypt -pubin -inkey wrap.pem -in aes.bin -out key.blob -pkeyopt rsa_padding_mode:oaep
openssl enc -id-aes256-wrap-pad -iv A65959A6 -K "$(od -An -v -tx1 aes.bin | tr -d ' \n')" -in videos.bin >> key.blob
check=$(printf 'chancery/key-check/v1\n' | openssl mac -digest SHA256 -macopt "hexkey:$hexkey" HMAC | cut -c1-32)
echo --session "$session" --check-value "$check"
