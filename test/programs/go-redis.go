// Uses go-redis as a plain client, with Sentinel and with Redis Cluster. Its arguments are one address for each.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	redis "gopkg.in/redis.v5"
)

func main() {
	wait := 30 * time.Second
	redis.SetLogger(nil)
	plain := redis.NewClient(&redis.Options{Addr: os.Args[1], ReadTimeout: wait})
	failover := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "cache", SentinelAddrs: os.Args[2:3], ReadTimeout: wait})
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: os.Args[3:4], ReadOnly: true, ReadTimeout: wait})
	for _, client := range []redis.Cmdable{plain, failover, cluster} {
		if err := client.Incr("{go}a").Err(); err != nil {
			log.Fatal(err)
		}
		values, err := client.MGet("{go}a", "{go}b").Result()
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(values...)
	}
}
