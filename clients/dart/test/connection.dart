import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

final Tests connectionTests = {
  'the URL keeps its query, and a wrong one is refused': (scene) async {
    await scene.open(scene.client());
    expect(
      scene.socket.url,
      'wss://example.com/socket/websocket?app=1&vsn=2.0.0&_skein_wait=1&_skein_identify=1',
    );
    expectThrows<ArgumentError>(
      () => SkeinClient(Uri.parse('https://example.com/socket')),
    );
  },
  'networkAvailable skips the pauses of connections and tokens': (scene) async {
    var isOnline = false;
    final client = scene.client(
      getToken: () => isOnline ? 'token' : throw Exception('offline'),
    )..connect();
    await scene.elapse(120);
    expect(scene.sockets.length, 0);
    isOnline = true;
    client.networkAvailable();
    await scene.settle();
    expect(scene.socket.token, 'token');
  },
  'networkAvailable does not shorten a retry time': (scene) async {
    final client = await scene.open(scene.client());
    scene.socket.end(
      const ConnectionException('{"retry_after_ms":8000}', closeCode: 4429),
    );
    client.networkAvailable();
    await scene.elapse(7.9);
    expect(scene.sockets.length, 1);
    await scene.elapse(2.2);
    expect(scene.sockets.length, 2);
  },
  'networkAvailable keeps a live connection, and replaces a dead one':
      (scene) async {
        final client = await scene.open(scene.client())
          ..networkAvailable();
        scene.socket.reply('heartbeat', <String, Object?>{});
        await scene.elapse(9);
        expect(scene.socket.isClosed, false);
        client.networkAvailable();
        await scene.elapse(9);
        client.networkAvailable();
        await scene.elapse(2);
        expect(scene.sockets.map((socket) => socket.isClosed), [true, false]);
      },
  'a handshake and a request for a token end after 10 s': (scene) async {
    final late = Completer<String>();
    var requests = 0;
    scene
        .client(getToken: () => ++requests == 1 ? late.future : 'second')
        .connect();
    await scene.elapse(11);
    late.complete('first');
    await scene.elapse(12);
    expect(scene.sockets.map((socket) => socket.token), ['second', 'second']);
  },
  for (final (cause, token) in const [
    (ConnectionException('no route'), '1'),
    (ConnectionException('', httpStatus: 503), '1'),
    (ConnectionException('', httpStatus: 403), '2'),
    (ConnectionException('', closeCode: 1006), '2'),
  ])
    'a handshake that fails with $cause is repeated with token $token':
        (scene) async {
          var requests = 0;
          scene.client(getToken: () => '${++requests}').connect();
          await scene.settle();
          scene.socket.end(cause);
          await scene.elapse(1);
          expect(scene.sockets.map((socket) => socket.token), ['1', token]);
        },
  'a planned move is no error, and a broken frame is': (scene) async {
    await scene.open(scene.client());
    scene.socket.end(const ConnectionException('', closeCode: 1012));
    await scene.elapse(1);
    expect(scene.errors, <Object>[]);
    scene.socket
      ..open()
      ..deliver('<html>');
    await scene.elapse(1);
    expect([scene.errors.length, scene.sockets.length], [1, 3]);
  },
  'refreshToken pushes the token, also after a join that is under way':
      (scene) async {
        var requests = 0;
        final client =
            await scene.open(scene.client(getToken: () => '${++requests}'))
              ..join('room');
        await scene.settle();
        expect(await client.refreshToken(), true);
        await scene.accept();
        await client.refreshToken();
        expect(scene.socket.payloads('skein:token'), [
          {'token': '2'},
          {'token': '3'},
        ]);
      },
  'a channel that is always rejected asks for few tokens': (scene) async {
    var requests = 0;
    final client = await scene.open(
      scene.client(getToken: () => '${++requests}'),
    );
    final room = client.join('room');
    room.states
        .where((state) => state is ChannelJoining)
        .listen(
          (_) => scene.socket.reply('phx_join', {
            'reason': 'not allowed by token',
          }, status: 'error'),
        );
    await scene.elapse(125);
    // The first error shares the token of the connection. Requests follow after
    // at least 2, 6, 14, 30, 60, 90 and 120 s.
    expect(requests >= 6 && requests <= 8, true);
    expect((room.state as ChannelWaiting).rejection, {
      'reason': 'not allowed by token',
    });
  },
  'a named user keeps messages across a disconnect without any token':
      (scene) async {
        final client = scene.client(getToken: () => throw Exception('offline'))
          ..connect(user: 'ada');
        final result = outcome(client.join('room').send('message', {}));
        client
          ..disconnect()
          ..connect(user: 'ada');
        await scene.settle();
        expect(result, <Object>[]);
        client.connect(user: 'bob');
        await scene.settle();
        expect(result, ['user changed']);
      },
  for (final (name, first, second, result) in [
    ('opaque tokens that differ', 'a', 'b', ['user changed']),
    (
      'tokens that differ only in their ids',
      jwt({'org': 'ö', 'jti': 1}),
      jwt({'org': 'ö', 'jti': 2}),
      <String>[],
    ),
    (
      'a far expiry',
      jwt({'sub': 7, 'exp': 1e300}),
      jwt({'sub': '7'}),
      <String>[],
    ),
  ])
    'the user after a disconnect, with $name': (scene) async {
      final tokens = [second, first];
      final client = await scene.open(
        scene.client(getToken: tokens.removeLast),
      );
      final sent = outcome(client.join('room').send('message', {}));
      await scene.open(client..disconnect());
      expect(sent, result);
    },
};
