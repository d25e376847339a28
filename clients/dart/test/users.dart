import 'dart:async';
import 'dart:convert';

import 'package:skein_client/skein_client.dart';
import 'package:skein_client/src/tokens.dart';

import 'scene.dart';

SkeinClient _client(Scene scene, String user, Store store) =>
    scene.client(expectedUser: user, store: store);

/// Leaves one unsent message for `room` in the store.
Future<void> _leave(
  SkeinClient client,
  String key, {
  Map<String, Object?> params = const {},
}) async {
  await client
      .join('room', params: params)
      .enqueue('message', {}, key: key)
      .stored;
  await client.close();
}

Iterable<String> _sentKeys(Scene scene) => scene.socket.frames
    .where((frame) => frame[3] == 'message')
    .map((frame) => '${frame[1]}'.split('key=').last);

/// Ends the connection, and waits for the next attempt.
Future<void> _cut(Scene scene) async {
  scene.socket.end(const ConnectionException('cut', closeCode: 1012));
  await _nextAttempt(scene);
}

Future<void> _nextAttempt(Scene scene) async {
  final count = scene.sockets.length;
  while (scene.sockets.length == count) {
    await scene.elapse(1);
  }
}

final Tests userTests = {
  'a refused client never opens, and tells each new reason once':
      (scene) async {
        final client = scene.client(expectedUser: 'a&b')..connect();
        final states = <ClientState>[];
        client.states.listen(states.add);
        final sent = outcome(client.join('room').send('message', {}));
        for (final reason in ['unauthorized', 'unauthorized', 'another user']) {
          scene.socket.refuse(reason);
          await _nextAttempt(scene);
          expect(client.refusal, reason);
        }
        expect(scene.socket.url.queryParameters['_skein_user'], 'a&b');
        expect(
          scene.errors.whereType<RefusedException>().map(
            (error) => error.reason,
          ),
          ['unauthorized', 'another user'],
        );
        expect(
          scene.errors.cast<ConnectionException>().map(
            (error) => error.httpStatus,
          ),
          [401, 401, 401],
        );
        expect([states.contains(ClientState.open), sent.length], [false, 0]);
        await _cut(scene);
        expect(client.refusal, null);
        scene.socket.open(as: 'a&b');
        await scene.accept();
        expect(_sentKeys(scene).length, 1);
      },
  'the refusal of a used token counts only if a new one is refused too':
      (scene) async {
        var requests = 0;
        final client = scene.client(
          expectedUser: 'ada',
          getToken: () => '${++requests}',
        );
        await scene.open(client, as: 'ada');
        await _cut(scene);
        for (final refusal in [null, 'token invalid']) {
          scene.socket.refuse('token invalid');
          expect(client.refusal, refusal);
          await _nextAttempt(scene);
        }
        expect(requests, 3);
      },
  'users share a store, and each sends its own messages without a screen':
      (scene) async {
        final store = MemoryStore();
        // Without escaping, these two would share their keys.
        const users = ['ada', 'ada:page:0'];
        for (final user in users) {
          await _leave(
            _client(scene, user, store),
            user,
            params: {'page': 2, 'token': 'secret'},
          );
        }
        expect(store.has('secret'), false);
        for (final user in users) {
          await scene.open(_client(scene, user, store), as: user);
          expect(
            scene.socket
                .payloads('phx_join')
                .single
                .toString()
                .startsWith('{page: 2,'),
            true,
          );
          await scene.accept();
          expect(_sentKeys(scene), [user]);
          scene.socket.reply('message', {});
          await scene.settle();
          expect(scene.socket.payloads('phx_leave').length, 1);
        }
        expect([...store.values.values.nonNulls, ...scene.errors], <Object>[]);
      },
  'the app learns why a message without a screen waits or fails':
      (scene) async {
        final store = MemoryStore();
        await _leave(_client(scene, 'ada', store), 'k');
        await scene.open(_client(scene, 'ada', store), as: 'ada');
        scene.socket.reply('phx_join', {'reason': 'banned'}, status: 'error');
        await scene.elapse(1);
        await scene.accept();
        scene.socket.reply('message', {'reason': 'too late'}, status: 'error');
        await scene.settle();
        expect(scene.errors, [
          const JoinException('room', 'banned'),
          'SendException: too late',
        ]);
      },
  'a screen of an unshared channel can join a topic that only sends':
      (scene) async {
        final store = MemoryStore();
        await _leave(_client(scene, 'ada', store), 'k');
        final client = await scene.open(
          scene.client(expectedUser: 'ada', store: store),
          as: 'ada',
        );
        final restored = <String>[];
        client.join('room', onRestore: (message) => restored.add(message.key));
        await scene.accept();
        expect([...restored, ..._sentKeys(scene)], ['k', 'k']);
      },
  'the index has each stored message after every write': (scene) async {
    final store = MemoryStore();
    store.beforeWrite = () async {
      expect(
        store.has('"key"') && store.values['skein:user:ada:topics'] == null,
        false,
      );
    };
    final room = (await scene.open(
      _client(scene, 'ada', store),
      as: 'ada',
    )).join('room');
    await scene.accept();
    for (var n = 0; n < 3; n++) {
      await room.enqueue('message', {}).stored;
      scene.socket.reply('message', {});
      if (n > 0) await scene.settle();
    }
    expect(
      [
        store.has('"key"'),
        store.values['skein:user:ada:topics'],
        ...scene.errors,
      ],
      [false, null],
    );
  },
  'a message that the index lacks does not count as stored': (scene) async {
    final store = MemoryStore();
    var writes = 0;
    store.beforeWrite = () async {
      if (++writes == 1) throw StateError('full');
    };
    final room = _client(scene, 'ada', store).join('room');
    final stored = room.enqueue('message', {}).stored;
    expect(await stored.then((_) => false, onError: (_) => true), true);
    await room.enqueue('message', {}).stored;
    expect(store.values['skein:user:ada:topics'], '{"room":{}}');
  },
  'an index that could not be read is read again': (scene) async {
    final store = MemoryStore();
    await _leave(_client(scene, 'ada', store), 'k');
    store.readable = Future.error(StateError('locked'))..ignore();
    await scene.open(_client(scene, 'ada', store), as: 'ada');
    store.readable = null;
    await _cut(scene);
    scene.socket.open(as: 'ada');
    await scene.accept();
    expect(_sentKeys(scene), ['k']);
  },
  'an expected user takes only its own from the keys of all users':
      (scene) async {
        final store = MemoryStore();
        store.values['skein:unsent:room'] = jsonEncode([
          for (final (key, user, known) in [
            ('by-label', '7', null),
            ('of-bob', '7', '8'),
            ('by-former-name', 'Ada', null),
            ('of-anybody', null, null),
            ('by-edge', 'other', '7'),
          ])
            {
              'user': user,
              'known': ?known,
              'key': key,
              'event': 'message',
              'json': '{}',
            },
        ]);
        final client = await scene.open(
          _client(scene, '7', store),
          user: 'Ada',
          as: '7',
        );
        final room = client.join('room');
        await scene.accept();
        expect(_sentKeys(scene), ['by-label', 'by-former-name', 'by-edge']);
        expect(scene.errors.single is StateError, true);
        room.leaveAndDiscard();
        await scene.settle();
        expect(['by-', 'of-bob', 'of-anybody'].map(store.has), [
          false,
          true,
          true,
        ]);
      },
  for (final (name, first, second, isSame) in [
    ('another claim', {'id': 7}, {'id': 8}, false),
    (
      'a changed sub beside the claim',
      {'id': 7, 'sub': 'a'},
      {'id': 7, 'sub': 'b'},
      true,
    ),
    ('the name by chance', {'sub': '7'}, {'sub': '8', 'team': 7}, false),
    ('a name that only the handler knows', {'sub': 'a'}, {'sub': 'b'}, false),
    ('the same sub', {'sub': 'a'}, {'sub': 'a', 'jti': 2}, true),
  ])
    'the client judges a new token with $name': (scene) async {
      final tokens = [second, first];
      final client = scene.client(
        expectedUser: '7',
        getToken: () => jwt(tokens.removeLast()),
      );
      await scene.open(client);
      final sent = outcome(client.join('room').send('message', {}));
      await client.refreshToken();
      expect(scene.sockets.first.isClosed, !isSame);
      await scene.settle();
      expect([client.state == ClientState.open, sent.length], [isSame, 0]);
    },
  'a connection that does not name its user is refused': (scene) async {
    final client = scene.client(expectedUser: '7')
      ..join('room')
      ..connect();
    await scene.settle();
    final unnamed = scene.socket
      ..upgrade()
      ..publish(1);
    await scene.settle();
    expect(client.refusal, 'user not confirmed');
    expect(unnamed.frames.map((frame) => frame[3]), ['heartbeat']);
  },
  for (final (next, isSame) in [('7', true), ('8', false), ('', false)]) ...{
    'a client without an expected user meets "$next" after "7"': (scene) async {
      final client = await scene.open(scene.client(), user: 'Ada', as: '7');
      final sent = outcome(client.join('room').send('message', {}));
      await scene.accept();
      await _cut(scene);
      scene.socket.open(as: next);
      await scene.settle();
      expect(sent, [if (!isSame) 'user changed']);
      expect(jsonEncode(scene.socket.frames).contains('s:h:0'), isSame);
      expect(scene.socket.url.queryParameters['_skein_user'], null);
    },
    'a stored message of "7" waits until the edge names "$next"':
        (scene) async {
          final store = MemoryStore();
          await _leave(
            await scene.open(
              scene.client(store: store, getToken: () => 'one'),
              as: '7',
            ),
            'k',
          );
          final restored = <Outgoing>[];
          final client = scene.client(store: store, getToken: () => 'two')
            ..join('room', onRestore: restored.add)
            ..connect();
          await scene.settle();
          expect(restored.length, 0);
          await scene.open(client, as: next);
          expect([restored.length == 1, store.has('"k"')], [isSame, isSame]);
        },
  },
  for (final (socket, result) in [
    ('', ['user changed']),
    ('ada', <String>[]),
  ])
    'a join handler names another user on the connection of "$socket"':
        (scene) async {
          final client = await scene.open(scene.client(), as: socket);
          final sent = outcome(client.join('room').send('message', {}));
          for (final user in ['one', 'two']) {
            await _cut(scene);
            scene.socket.open(as: socket);
            await scene.settle();
            scene.socket.emit('skein:user', {
              'user': user,
            }, joinRef: scene.socket.last('phx_join').first);
          }
          await scene.settle();
          expect(sent, result);
        },
  'a newer token of another user leads to one new handshake': (scene) async {
    var requests = 0;
    final client = await scene.open(
      scene.client(getToken: () => '${++requests}'),
      as: 'ada',
    );
    client.join('room', storeCursor: true);
    await scene.accept();
    await client.refreshToken();
    scene.socket.reply('skein:token', {
      'reason': 'token of another user',
    }, status: 'error');
    scene.socket.open(as: 'bob');
    scene.socket.reply('phx_join', {'reason': 'another user'}, status: 'error');
    expect(scene.sockets.map((socket) => socket.token), ['1', '2']);
  },
  'a topic without a history leaves no trace': (scene) async {
    final store = MemoryStore();
    final client = await scene.open(_client(scene, 'ada', store), as: 'ada');
    client.join('room', storeCursor: true).messages.listen(null);
    for (var n = 0; n < 2; n++) {
      await scene.settle();
      scene.socket.reply('phx_join', {});
      await _cut(scene);
      scene.socket.open(as: 'ada');
    }
    expect([...store.values.keys, ...scene.errors], <Object>[]);
  },
  'messages that overflow without a history are a gap': (scene) async {
    final room = (await scene.open(scene.client())).join('room');
    await scene.settle();
    scene.socket.reply('phx_join', {});
    for (var n = 0; n < 6; n++) {
      scene.socket.emit('message', 'x' * (1 << 20));
    }
    room.messages.listen(null);
    await scene.settle();
    expect(scene.errors, [const GapException('room')]);
  },
  'a token expires although the clock is set back': (_) async {
    var now = 1000.0;
    final token = Token(jwt({'exp': 1000.005}), () => now);
    now -= 3600;
    final done = Completer<void>();
    Zone.root.createTimer(const Duration(milliseconds: 10), done.complete);
    await done.future;
    expect(token.isValid, false);
  },
};
