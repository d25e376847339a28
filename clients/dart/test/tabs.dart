import 'dart:convert';

import 'package:skein_client/skein_client.dart';
import 'package:skein_client/src/store.dart';

import 'released/v0_7_0.dart';
import 'scene.dart';

/// The `localStorage` of one tab.
final class _Tab implements SharedStore {
  _Tab(this.store);

  final MemoryStore store;

  @override
  Iterable<String> get keys =>
      store.values.keys.where((key) => store.values[key] != null);

  @override
  Future<String?> read(String key) => store.read(key);

  @override
  Future<void> write(String key, String? value) => store.write(key, value);
}

List<String> _sentKeys(Scene scene) => [
  for (final frame in scene.socket.frames)
    if (frame[3] == 'message') '${frame[1]}'.split('key=').last,
];

final Tests tabTests = {
  for (final MapEntry(key: kind, value: values) in storesOf070.entries)
    'the $kind of 0.7.0 open whole, without a screen': (scene) async {
      final store = MemoryStore()..values.addAll(values);
      final client = scene.client(
        expectedUser: 'ada',
        store: kind == 'tabs' ? _Tab(store) : store,
      );
      await scene.open(client, as: 'ada');
      final join = scene.socket.payloads('phx_join').single;
      expect('$join'.startsWith('{page: 2,'), true);
      await scene.accept();
      expect(_sentKeys(scene), ['k0', 'k1', 'k2']);
      expect(scene.socket.payloads('message').toList(), [
        for (var n = 0; n < 3; n++) {'text': 'ö😀 $n'},
      ]);
      client.join('room', storeCursor: true);
      await scene.settle();
      final rejoin = scene.socket.payloads('phx_join').last;
      expect('$rejoin'.contains('since: s:h:1'), true);
      expect(scene.errors, <Object>[]);
    },
  for (final user in [null, 'ada'])
    'tabs keep the messages of each other and of 0.6.0, with expectedUser $user':
        (scene) async {
          final store = MemoryStore();
          SkeinClient open(Store store) =>
              scene.client(expectedUser: user, store: store);
          final old = open(store);
          await old.join('room').enqueue('message', {}, key: 'old').stored;
          await old.close();

          final tabs = [open(_Tab(store)), open(_Tab(store))];
          final rooms = [
            for (final tab in tabs)
              tab.join('room', params: {'page': 2, 'token': 'secret'}),
          ];
          await scene.settle();
          for (final (n, key) in ['a1', 'b1', 'a2', 'b2', 'a3'].indexed) {
            final message = rooms[n % 2].enqueue('message', {}, key: key);
            message.response.ignore();
            await message.stored;
            if (key == 'a2') message.cancel();
          }
          for (final tab in tabs) {
            await tab.close();
          }
          expect(store.has('secret'), false);

          final next = open(_Tab(store));
          if (user == null) next.join('room', params: {'page': 2});
          await scene.open(next, as: 'ada');
          final join = scene.socket.payloads('phx_join').single;
          expect('$join'.startsWith('{page: 2,'), true);
          await scene.accept();
          final sent = _sentKeys(scene);
          expect(sent.first, 'old');
          expect(sent.where((key) => key[0] == 'a').toList(), ['a1', 'a3']);
          expect(sent.where((key) => key[0] == 'b').toList(), ['b1', 'b2']);
          for (final [join, ref, topic, event, _] in [...scene.socket.frames]) {
            if (event != 'message') continue;
            const ok = {'status': 'ok', 'response': <String, Object?>{}};
            scene.socket.deliver(
              jsonEncode([join, ref, topic, 'phx_reply', ok]),
            );
          }
          await scene.settle();
          expect([store.has('"key"'), store.has('room')], [false, false]);
        },
  for (final hasTokens in [false, true])
    for (final next in ['', 'ada'])
      'only a guest sends the message of a guest: "$next", tokens $hasTokens':
          (scene) async {
            final store = MemoryStore();
            SkeinClient open() => scene.client(
              store: store,
              getToken: hasTokens ? () => 'opaque' : null,
            );
            final guest = await scene.open(open(), as: '');
            await guest.join('room').enqueue('message', {}, key: 'k').stored;
            await guest.close();
            await scene.open(open()..join('room'), as: next);
            await scene.accept();
            expect(_sentKeys(scene), [if (next == '') 'k']);
          },
};
