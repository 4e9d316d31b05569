// Requests of benchmarks as bytes on sockets: a client library would take more processor time than a node.
import { once } from 'node:events';
import { connect } from 'node:net';

export function http(line, body = '') {
  return `${line} HTTP/1.1\r\nhost: localhost\r\n${body && `content-length: ${body.length}\r\n`}\r\n${body}`;
}

/** Sends a request again whenever it is answered, also after the server has ended the connection. Returns a function that ends this. */
export async function sendAgain(port, request, onDone) {
  let socket;
  const open = () => {
    const own = connect({ port, host: '127.0.0.1', noDelay: true });
    own.on('data', () => {
      onDone();
      own.write(request);
    });
    own.on('end', () => {
      own.destroy();
      open();
    });
    own.write(request);
    socket = own;
  };
  open();
  await once(socket, 'connect');
  return () => socket.destroy();
}

export async function answerOf(port, request) {
  const socket = connect(port, '127.0.0.1');
  socket.write(request);
  await once(socket, 'data');
  socket.destroy();
}
