#!/bin/sh
# The Kubo of compose.yaml runs this before each start. It makes the two changes
# that `pinfold health` would ask for.
set -e

# Write blocks to the disk before confirming them, so that they survive a power cut.
sed -i 's/"sync": false/"sync": true/' "$IPFS_PATH/config"
# Notice damaged blocks.
ipfs config --bool Datastore.HashOnRead true
