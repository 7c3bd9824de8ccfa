#!/bin/sh
# Prints the prefix of the compiler and binutils for one of Go's architectures: triplet.sh ARCH
case $1 in
amd64) echo x86_64-linux-gnu ;;
arm64) echo aarch64-linux-gnu ;;
*) gcc -dumpmachine ;;
esac
