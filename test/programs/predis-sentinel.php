<?php
// Reads and writes through Sentinel with Predis, which checks the role of each server. Its arguments are the ports of the Sentinels.
require '/usr/share/php/Predis/autoload.php';

$sentinels = array_map(fn ($port) => "tcp://127.0.0.1:$port?timeout=10", array_slice($argv, 1));
$connect = fn () => new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'cache']);
$value = uniqid();
$connect()->set('predis', $value);
// A client that begins with a read goes to a replica, if the Sentinel names one.
$reader = $connect();
$reader->getConnection()->setRetryLimit(0);
echo $reader->get('predis') === $value && $reader->incr('predis-count') > 0 ? 'ok' : 'another value';
