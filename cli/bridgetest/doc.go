// Package bridgetest tests `pinfold bridge`, also with the real ipfs program.
package bridgetest
