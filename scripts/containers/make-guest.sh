#!/usr/bin/env bash
# make-guest.sh NODE: creates two things in the current directory. `root` is a Debian system with Docker, and
# `base.tar` is a stand-in for the image node:26-slim, with the executable NODE and the npm of this machine.
# Run it as root under `unshare --mount`, so that the mounts of debootstrap stay private.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

rm -rf root
debootstrap --variant=minbase --include=libatomic1 trixie root
install "$1" root/usr/local/bin/node
mkdir -p root/usr/local/lib/node_modules
cp -a "$(dirname "$(realpath "$(command -v npm)")")/.." root/usr/local/lib/node_modules/npm
for name in npm npx; do ln -s "../lib/node_modules/npm/bin/$name-cli.js" "root/usr/local/bin/$name"; done
chroot root useradd --create-home --uid 1000 node
tar -C root -cf base.tar --exclude=./var/{cache,lib}/apt --exclude=./usr/share/{doc,info,locale,man,zoneinfo} \
  --exclude='./usr/lib/*/gconv' .

# Packages must not start their services on this machine.
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin root/usr/sbin/policy-rc.d
cp /etc/hosts root/etc/hosts
mount -t proc proc root/proc
chroot root apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  systemd-sysv dbus kmod docker.io docker-cli docker-compose iproute2
chroot root apt-get clean
umount root/proc
echo guest > root/etc/hostname
echo '127.0.0.1 localhost guest' > root/etc/hosts
: > root/etc/resolv.conf
rm -f root/etc/systemd/system/timers.target.wants/*

# The kernel of User-mode Linux has no nftables.
ln -sf /usr/sbin/iptables-legacy root/etc/alternatives/iptables
mkdir -p root/etc/docker root/share root/usr/lib/modules
echo '{"iptables":false,"ip-forward":false}' > root/etc/docker/daemon.json

# The guest runs the script of the shared directory, and then powers off.
cat > root/etc/systemd/system/job.service <<'UNIT'
[Unit]
After=docker.service
SuccessAction=poweroff
FailureAction=poweroff
[Service]
Environment=HOME=/root
OOMPolicy=continue
ExecStartPre=mount -t hostfs none /share
ExecStart=bash -c 'bash /share/job.sh >> /share/job.log 2>&1; echo $$? > /share/job.status'
UNIT
ln -s ../job.service root/etc/systemd/system/multi-user.target.wants/
cp -a /usr/lib/uml/modules/* root/usr/lib/modules/
mke2fs -F -q -t ext4 -d root disk.part 12G
mv disk.part disk.img
