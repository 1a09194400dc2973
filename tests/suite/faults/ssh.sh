# Starts three "machines" with sshd and etcd as network namespaces inside a sandbox, then runs the given command.
set -eu
PATH=$PATH:/usr/sbin:/sbin
mkdir /run/sshd
ssh-keygen -q -t ed25519 -N '' -f key
ip link add switch up type bridge
ip address add 10.9.0.254/24 dev switch
cat > start <<'END'
etcd --name n$1 --data-dir /run/n$1 --listen-client-urls http://10.9.0.$1:2379 --advertise-client-urls http://10.9.0.$1:2379 \
  --listen-peer-urls http://10.9.0.$1:2380 --initial-advertise-peer-urls http://10.9.0.$1:2380 \
  --initial-cluster n1=http://10.9.0.1:2380,n2=http://10.9.0.2:2380,n3=http://10.9.0.3:2380 >> /run/n$1.log 2>&1 &
echo $! > /run/n$1.pid
END
cp start /run/start
for n in 1 2 3; do
  ip netns add m$n
  ip link add port$n up master switch type veth peer name eth0 netns m$n
  ip -n m$n address add 10.9.0.$n/24 dev eth0
  ip -n m$n link set eth0 up
  ip -n m$n link set lo up
  # HOME is overridden, so that logins do not run the shell start-up files of the real root user.
  ip netns exec m$n "$(command -v sshd)" -f /dev/null -h "$PWD/key" -o "AuthorizedKeysFile $PWD/key.pub" \
    -o 'StrictModes no' -o 'PidFile none' -o 'SetEnv HOME=/run'
  ip netns exec m$n sh /run/start $n
done
for n in 1 2 3; do
  until grep -q 'ready to serve' /run/n$n.log; do sleep 0.1; done
done
code=0
"$@" || code=$?
for n in 1 2 3; do
  ip netns exec m$n nft list ruleset >> rules
  ps -o stat= -p "$(cat /run/n$n.pid)" >> states
done
exit $code
