x-environment: &environment
  ETCD_DATA_DIR: /data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380

x-etcd: &etcd
  image: ${ETCD_IMAGE:-../image/etcd.tar}
  environment: *environment
  healthcheck:
    test: [CMD, bash, -c, ": < /dev/tcp/127.0.0.1/2379"]
    interval: 1s
    retries: 30

services:
  etcd-1:
    <<: *etcd
    command: etcd --name etcd-1 --advertise-client-urls http://etcd-1:2379 --initial-advertise-peer-urls http://etcd-1:2380
    volumes: ["data-1:/data"]
  etcd-2:
    <<: *etcd
    command: etcd --name etcd-2 --advertise-client-urls http://etcd-2:2379 --initial-advertise-peer-urls http://etcd-2:2380
    volumes: ["data-2:/data"]
  etcd-3:
    <<: *etcd
    command: etcd --name etcd-3 --advertise-client-urls http://etcd-3:2379 --initial-advertise-peer-urls http://etcd-3:2380
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
