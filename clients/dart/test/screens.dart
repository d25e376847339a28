import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

Future<SkeinClient> _opened(Scene scene, [Store? store]) =>
    scene.open(scene.client(store: store), user: 'ada');

List<Object?> _payloads(SkeinChannel room) {
  final payloads = <Object?>[];
  room.messages.listen((message) => payloads.add(message.payload));
  return payloads;
}

final Tests screenTests = {
  'the next listener gets the message at which a loop has thrown':
      (scene) async {
        final room = await scene.joined();
        [1, 2].forEach(scene.socket.publish);
        for (final waits in [false, true]) {
          final result = outcome(() async {
            await for (final message in room.messages) {
              if (waits) await Future<void>.value();
              throw Exception(message.payload);
            }
          }());
          await scene.settle();
          expect([...result, room.cursor], ['Exception: 1', 's:h:0']);
        }
        final received = _payloads(room);
        expectThrows<StateError>(() => _payloads(room));
        await scene.settle();
        expect([...received, room.cursor], [1, 2, 's:h:2']);
      },
  'first takes one message at a time': (scene) async {
    final room = await scene.joined();
    [1, 2, 3].forEach(scene.socket.publish);
    final payloads = room.messages.map((message) => message.payload);
    expect(
      [await payloads.first, await payloads.first, room.cursor],
      [1, 2, 's:h:2'],
    );
  },
  'after a callback has thrown, the cursor waits for a load': (scene) async {
    for (final (onLoad, cursor) in [(null, 's:h:0'), (() {}, 's:h:2')]) {
      final room = await scene.joined(onLoad: onLoad);
      final saved = <Object?>[];
      room.messages.where((_) => true).listen((message) {
        if (message.payload == 1) throw Exception('locked');
        saved.add(message.payload);
      });
      [1, 2].forEach(scene.socket.publish);
      await scene.settle();
      expect(
        [...saved, room.cursor, scene.errors.removeLast()],
        [2, 's:h:0', 'Exception: locked'],
      );
      await scene.elapse(1);
      expect(room.cursor, cursor);
    }
  },
  'a load that always takes 12 s succeeds the second time': (scene) async {
    var loads = 0;
    final room = (await _opened(scene)).join(
      'room',
      onLoad: () {
        loads++;
        return Future.delayed(const Duration(seconds: 12));
      },
    );
    _payloads(room);
    await scene.accept();
    await scene.elapse(25);
    expect([loads, scene.errors.length, room.cursor], [2, 1, 's:h:0']);
  },
  'a late load of the earlier user is followed by another': (scene) async {
    final (client, slow) = (await _opened(scene), Completer<void>());
    var loads = 0;
    client.join('room', onLoad: () => ++loads == 1 ? slow.future : null);
    await scene.accept();
    await scene.open(client, user: 'bob');
    await scene.accept();
    expect(loads, 2);
    slow.complete();
    await scene.settle();
    expect(loads, 3);
  },
  'a full screen stops no other, and hears of its gap': (scene) async {
    final client = await _opened(scene);
    final (slow, quick) = (client.join('room'), _payloads(client.join('room')));
    await scene.accept();
    for (var offset = 1; offset <= 6; offset++) {
      scene.socket.publish(offset, 'x' * 1024 * 1024);
      await scene.settle();
    }
    final received = _payloads(slow);
    await scene.settle();
    scene.socket.publish(7);
    await scene.settle();
    expect([quick.length, received.length, slow.cursor], [7, 5, 's:h:7']);
    expect(scene.errors.single is GapException, true);
  },
  'a screen that returns continues at the stored cursor': (scene) async {
    final client = await _opened(scene, MemoryStore());
    final first = client.join('room', storeCursor: true);
    _payloads(first);
    await scene.accept();
    first
      ..send('message', {}).ignore()
      ..leave();
    scene.socket.publish(1);
    client.join('room', storeCursor: true, params: {'page': 2});
    expect(scene.socket.payloads('phx_join').last, {
      'page': 2,
      '_skein': {
        'since': 's:h:0',
        'connections': ['c1'],
      },
    });
    client.join('room', storeCursor: true, params: {'page': 3});
    await scene.settle();
    expect(scene.errors.single is StateError, true);
  },
  'the connection that sends for a closed screen is stored': (scene) async {
    final store = MemoryStore();
    final client = await _opened(scene, store);
    final room = client.join('room', storeCursor: true);
    _payloads(room);
    await scene.accept();
    room
      ..send('message', {}).ignore()
      ..leave();
    await scene.open(client..disconnect(), user: 'ada');
    await scene.accept();
    expect(store.has('"s:h:0","connections":["c2","c1"]'), true);
  },
  'a screen between two logins gets only the messages of the next':
      (scene) async {
        for (final (user, count) in [('ada', 1), ('bob', 0)]) {
          final client = await _opened(scene);
          final restored = <Outgoing>[];
          client
            ..join('room').send('message', {}).ignore()
            ..disconnect()
            ..join('room', onRestore: restored.add);
          await scene.settle();
          await scene.open(client, user: user);
          expect(restored.length, count);
        }
      },
  'a refresh around a logout leaves no token to the next user': (scene) async {
    var token = 'ada';
    final client = await scene.open(scene.client(getToken: () => token));
    final refreshed = client.refreshToken();
    client.disconnect();
    expect([await refreshed, await client.refreshToken()], [false, false]);
    token = 'bob';
    await scene.open(client);
    expect(scene.socket.token, 'bob');
  },
  'a guest who logs in gets a new connection, once': (scene) async {
    final client = await scene.open(scene.client());
    for (final user in ['ada', 'ada', null]) {
      client.connect(user: user);
      await scene.settle();
    }
    expect(scene.sockets.length, 2);
  },
  'messages from before a login wait for its token': (scene) async {
    for (final (user, count) in [('ada', 1), ('bob', 0)]) {
      var token = Completer<String>()..complete(jwt({'sub': 'ada'}));
      final client = scene.client(getToken: () => token.future);
      final room = (await scene.open(client)).join('room');
      await scene.accept();
      scene.socket.publish(1);
      token = Completer();
      client
        ..disconnect()
        ..connect();
      final received = _payloads(room);
      await scene.settle();
      token.complete(jwt({'sub': user}));
      await scene.settle();
      expect(received.length, count);
    }
  },
  'a screen that only sends stores no position': (scene) async {
    final store = MemoryStore();
    final sender = (await _opened(
      scene,
      store,
    )).join('room', storeCursor: true);
    await scene.accept();
    scene.socket.publish(1);
    await scene.settle();
    sender.leave();
    await scene.settle();
    expect(store.has('s:h:'), false);
  },
  'leaveAndDiscard also removes messages that are not read yet': (scene) async {
    final store = MemoryStore();
    final first = await _opened(scene, store);
    await first.join('room').enqueue('message', {}, key: 'draft').stored;
    await first.close();
    (await _opened(scene, store)).join('room').leaveAndDiscard();
    await scene.settle();
    expect(
      [store.has('draft'), ...scene.socket.frames.map((frame) => frame[3])],
      [false, 'heartbeat'],
    );
  },
};
